package deaths

import (
	"log/slog"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/lifecycle"
)

// storedRow is the committed row of a partition.
type storedRow []byte

func (r *storedRow) Get([]byte) ([]byte, error) { return *r, nil }
func (r *storedRow) Put(_, value []byte)        { *r = value }
func (*storedRow) Touch()                       {}

// owner plays the loop of a worker with two partitions.
type owner struct {
	*Guard
	t      *testing.T
	rows   [2]storedRow
	posts  chan func()
	failed int // how much work
}

// newOwner has taken over suspects in partition 0 from a worker that has ended cleanly.
func newOwner(t *testing.T, suspects map[string]*note) *owner {
	r := record{Notes: map[uint64]*note{}}
	for id, n := range suspects {
		n.Messages, n.Message, r.Notes[keyOf(protocol.Address{ID: id}, "")] = 1, digestOf(nil), n
	}
	o := &owner{t: t, rows: [2]storedRow{r.row()}, posts: make(chan func())}
	o.start(time.Now())
	return o
}

// start begins a new process, so the one before has died. Then it waits until all suspects are due.
func (o *owner) start(now time.Time) {
	o.Guard = New(Config{State: lifecycle.New(o.t.Context(), o.posts), Log: slog.New(slog.DiscardHandler), Program: func() string { return "" }})
	o.State.SetNow(now)
	for id := range int32(len(o.rows)) {
		if err := o.Open(id, &o.rows[id]); err != nil {
			o.t.Fatal(err)
		}
	}
	o.commit()
	o.pass(longestWait * firstWindow)
}

func (o *owner) commit() {
	o.Cut()
	o.Committed()
	o.step()
}

func (o *owner) pass(d time.Duration) {
	o.State.SetNow(o.State.Now().Add(d))
	o.step()
}

func (o *owner) ask(partition int32, id string) *Work {
	w := &Work{Partition: partition, Address: protocol.Address{ID: id}, Messages: 1, Begin: func(int) bool { return true }, Postpone: func(error, time.Time) {}}
	w.Fail = func(error) bool { o.failed++; return false }
	o.Ask(w)
	o.step()
	return w
}

// await commits and lets time pass until the work has begun.
func (o *owner) await(w *Work) {
	o.t.Helper()
	for range 100 {
		if !w.began.IsZero() {
			return
		}
		o.pass(firstWindow)
		if w.began.IsZero() {
			o.commit()
		}
	}
	o.t.Fatalf("%s does not begin", w.Address.ID)
}

// killsAfterDeath returns what the next owner holds against a suspect.
func (o *owner) killsAfterDeath(id string) int {
	o.start(o.State.Now())
	if n := o.partitions[0].Notes[keyOf(protocol.Address{ID: id}, "")]; n != nil {
		return n.Kills
	}
	return 0
}

func TestASlowSuspectIsNotBlamedForTheDeathDuringTheTrialOfAnother(t *testing.T) {
	o := newOwner(t, map[string]*note{"slow": {Window: 4 * longestHold}, "killer": {Window: firstWindow, Kills: 1}})
	o.await(o.ask(0, "slow"))
	o.await(o.ask(0, "killer"))
	if slow, killer := o.killsAfterDeath("slow"), o.killsAfterDeath("killer"); slow != 0 || killer != 2 {
		t.Errorf("the slow call has %d kills, and the killer %d", slow, killer)
	}
}

func TestASuspectThatHasReturnedIsNotBlamedForWorkThatHasWaitedForIt(t *testing.T) {
	o := newOwner(t, map[string]*note{"innocent": {Window: firstWindow, Kills: killsToFail - 1}})
	innocent := o.ask(0, "innocent")
	killer := o.ask(1, "killer")
	o.await(innocent)
	o.End(innocent, true)
	o.await(killer)
	if kills := o.killsAfterDeath("innocent"); kills != 0 {
		t.Errorf("the call that has returned has %d kills", kills)
	}
}

func TestWorkDoesNotWaitForATrialWhosePartitionHasGoneWithAnAbort(t *testing.T) {
	o := newOwner(t, map[string]*note{"suspect": {Window: firstWindow, Kills: 1}})
	o.ask(0, "suspect")
	other := o.ask(1, "other")
	o.pass(firstWindow)
	o.Leave(0)
	o.Cut()
	o.Aborted()
	o.Close(0)
	o.step()
	if other.began.IsZero() && !o.AwaitsCommit() {
		t.Error("other work waits, and no commit will come")
	}
}

func TestAVerdictEndsByItselfAndLastsLongerEachTime(t *testing.T) {
	o := newOwner(t, map[string]*note{"exits": {Window: firstWindow, Kills: killsToFail, Killed: time.Now(), Programs: []string{""}}})
	for i, lasts := range []time.Duration{15 * time.Minute, time.Hour, 4 * time.Hour, 16 * time.Hour, 24 * time.Hour, 24 * time.Hour} {
		o.pass(lasts - time.Minute)
		if o.ask(0, "exits"); o.failed != i+1 {
			t.Fatalf("verdict %d has not lasted for %s", i+1, lasts)
		}
		o.pass(time.Minute)
		o.await(o.ask(0, "exits"))
		o.start(o.State.Now())
	}
}

func TestAPostponedStepAsksAgainSoonEnoughForARetry(t *testing.T) {
	o, run := newOwner(t, nil), protocol.Address{ID: "slow"}
	o.partitions[0].Notes[keyOf(run, "work k")] = &note{
		Window: longestWindow, Kills: 1, Message: digestOf(nil), Epoch: "0", due: o.State.Now().Add(longestWait * longestWindow),
	}
	o.watches.Store(true)
	go func() { (<-o.posts)() }()
	instead, _ := o.AdmitStep(t.Context(), 0, run, []byte(`{"step":"work","key":"k"}`))
	if pause, isBusy := instead.Pause(); !isBusy || pause != longestPause {
		t.Errorf("the step is told %+v", instead)
	}
}

func TestOtherWorkDoesNotWaitForATrialThatAnOperatorHasAskedFor(t *testing.T) {
	o := newOwner(t, map[string]*note{"retried": {Window: firstWindow, Kills: 1, IsUrged: true}})
	retried, other := o.ask(0, "retried"), o.ask(1, "other")
	o.commit()
	if retried.began.IsZero() || other.began.IsZero() {
		t.Errorf("the trial has begun at %v, and the other work at %v", retried.began, other.began)
	}
}
