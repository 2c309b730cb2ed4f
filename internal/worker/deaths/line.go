package deaths

import (
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/lifecycle"
)

const (
	// mostNoted bounds the messages under way with a note. After a death, each needs a commit of its own.
	mostNoted = 256
	// mostNotes bounds the size of a row. Beyond it, calls are made without a note.
	mostNotes = 1024
	// longestHold is how long other work waits for a trial at most, and again before it.
	longestHold = 5 * time.Second
)

var (
	errSuspect = errors.New("a worker has died while this ran, so it waits to run again alone")
	errLeft    = errors.New("its partition has left the worker")
	errKills   = fmt.Errorf("%w %d times: deploy a fix, or remove the cause and retry it", failures.ErrKills, killsToFail)
)

// Work is a call of a function, an attempt of a step, or a delivery to a sink.
type Work struct {
	Partition int32
	Address   protocol.Address
	Step      string // the name and the idempotency key of a step, or the id of a delivery
	Epoch     string // changes when the run of the step is retried
	Messages  int
	First     []byte // the first message
	IsUrged   bool   // an operator has asked for this retry

	// Begin starts the work with its first messages. It returns false if the work is not wanted any more.
	Begin func(messages int) bool
	// Postpone gives the work back. That is no failure.
	Postpone func(why error, until time.Time)
	// Fail fails the first message, and reports whether that message is gone.
	Fail func(why error) (isGone bool)

	of    *partition
	key   uint64
	note  *note     // that it has opened, or nil
	began time.Time // zero: it waits
}

// withAdvice adds the command that gives the work its trial at once.
func (w *Work) withAdvice(why error) error {
	return fmt.Errorf("%w (while it waits, use: statefun-kafka retry --function %s)", why, wording.ShellWord(w.Address.Type.String()))
}

// line is the work that has asked, and has not ended.
type line struct {
	waiting, suspects []*Work
	open              map[*Work]bool // has a note
	noted, committing []*Work        // of those: the note is in the next transaction, or in the running one

	trial *Work // the suspect that keeps the others waiting
	// quietSince is from when on no work begins, because the next or the present suspect has a kill.
	quietSince time.Time
}

func digest(parts ...string) uint64 {
	h := fnv.New64a()
	for _, part := range parts {
		_, _ = h.Write([]byte(part)) // A hash never fails.
		_, _ = h.Write([]byte{0})
	}
	return h.Sum64()
}

func keyOf(a protocol.Address, step string) uint64 {
	return digest(a.Type.Namespace, a.Type.Name, a.ID, step)
}

// digestOf leaves out the headers of a message, which differ when it is read again.
func digestOf(message []byte) uint64 {
	_, argument, _ := protocol.ParseInvocation(protocol.WithoutTrace(message))
	typeName, _, value, _ := protocol.ParseTypedValue(argument)
	return digest(typeName, string(value))
}

// Passes reports whether work may begin at once, without Ask.
func (g *Guard) Passes(partition int32, a protocol.Address, step string) bool {
	p := g.partitions[partition]
	return p != nil && p.isClaimed && g.quietSince.IsZero() && !g.State.Now().Before(p.carefulUntil) &&
		(len(p.Notes) == 0 || p.Notes[keyOf(a, step)] == nil)
}

// Ask calls one of the work's three functions, now or later. End must follow a Begin that returns true.
func (g *Guard) Ask(w *Work) {
	w.of, w.key = g.partitions[w.Partition], keyOf(w.Address, w.Step)
	if g.turnsAway(w) {
		return
	}
	n, now := w.of.Notes[w.key], g.State.Now()
	if !n.isSuspect() {
		g.waiting = append(g.waiting, w)
		return
	}
	n.asked = now
	if message := digestOf(w.First); message != n.Message {
		n.Message, n.Kills, n.Verdict, n.IsUrged = message, 0, 0, false
	}
	if w.IsUrged || w.Epoch != n.Epoch {
		n.Epoch = w.Epoch
		n.urge()
	}
	if n.Kills >= killsToFail {
		n.review(now, g.Program())
	}
	switch {
	case n.IsUrged:
		g.suspects = append(g.suspects, w)
	case n.Kills >= killsToFail:
		if w.Fail(w.withAdvice(errKills)) {
			delete(w.of.Notes, w.key)
			w.of.change()
		}
	case n.Kills > 0 && now.Before(n.due):
		w.Postpone(w.withAdvice(errSuspect), n.due.Add(time.Millisecond)) // A retry is stored to the millisecond, and must not come early.
	default:
		g.suspects = append(g.suspects, w)
	}
}

// turnsAway gives work back whose partition has left.
func (g *Guard) turnsAway(w *Work) bool {
	if w.of != nil && !w.of.hasLeft() {
		return false
	}
	g.End(w, false)
	w.Postpone(errLeft, g.State.Now())
	return true
}

// admit notes the waiting work of partitions that have had a death, and begins that of the others.
func (g *Guard) admit() {
	room := mostNoted
	for w := range g.open {
		room -= w.Messages
	}
	g.waiting = slices.DeleteFunc(g.waiting, func(w *Work) bool {
		switch p := w.of; {
		case g.turnsAway(w):
		case !p.isClaimed || !g.quietSince.IsZero():
			return false
		case !g.State.Now().Before(p.carefulUntil) || len(p.Notes) >= mostNotes:
			g.begin(w)
		case room <= 0:
			return false
		default:
			w.Messages = min(w.Messages, room)
			room -= w.Messages
			g.openNote(w, &note{Messages: w.Messages})
		}
		return true
	})
}

// nextTrial notes the next suspect once the last one has returned or its window is over. A suspect
// with a kill first lets other work run out. The result is when to look again.
func (g *Guard) nextTrial(now time.Time) (again time.Time) {
	again = now.Add(lifecycle.Idle)
	if w := g.trial; w != nil {
		if w.began.IsZero() {
			return again
		}
		if end := w.began.Add(w.note.hold()); now.Before(end) {
			return end
		}
		g.endTrial()
	}
	g.suspects = slices.DeleteFunc(g.suspects, g.turnsAway)
	if len(g.suspects) == 0 {
		g.quietSince = time.Time{}
		return again
	}
	w := g.suspects[0]
	n := w.of.Notes[w.key]
	if !n.isSuspect() { // A call from before an abort has cleared it.
		n = &note{Messages: 1, Window: firstWindow}
	}
	switch {
	case n.IsUrged: // A death would prove nothing, so other work need not stand still.
		g.excuseRunning()
	case n.Kills > 0:
		if g.quietSince.IsZero() {
			g.quietSince = now
		}
		if end := g.quietSince.Add(n.hold()); now.Before(end) {
			return end
		}
		n.addProgram(g.Program())
		g.excuseRunning()
		g.Log.Warn("a message or a step may have killed a worker, and now runs alone", "address", w.Address.String(), "step", w.Step, "kills", n.Kills)
	case n.Window == longestWindow: // Code that takes longer to kill gets no verdict, so only this line names it.
		g.Log.Warn("a slow message or step was running at several deaths, and begins again", "address", w.Address.String(), "step", w.Step)
	}
	g.suspects, g.trial, w.Messages = g.suspects[1:], w, 1
	g.openNote(w, n)
	return again
}

func (n *note) hold() time.Duration { return min(n.Window, longestHold) }

// excuseRunning keeps a death during the trial of a suspect with a kill from counting for slower
// suspects that still run. Their windows would grow with each of its kills, until one counts as theirs.
func (g *Guard) excuseRunning() {
	for w := range g.open {
		if n := w.note; n.work == w && n.isSuspect() && !w.of.hasLeft() {
			n.Open = false
			w.of.change()
		}
	}
}

// endTrial lets the work go on that has waited. That work gets notes, so it cannot kill before a commit
// has said that the trial is over.
func (g *Guard) endTrial() {
	if !g.quietSince.IsZero() {
		until := g.State.Now().Add(carefulFor)
		for _, p := range g.partitions {
			if p.carefulUntil.Before(until) {
				p.carefulUntil = until
			}
		}
	}
	g.trial, g.quietSince = nil, time.Time{}
}

func (g *Guard) openNote(w *Work, n *note) {
	n.Open, n.Lived, n.Epoch, n.work, w.note = true, 0, w.Epoch, w, n
	if w.Step != "" {
		n.Function = w.Address.Type.String()
	}
	w.of.Notes[w.key], g.open[w], g.noted = n, true, append(g.noted, w)
	w.of.change()
}

func (g *Guard) begin(w *Work) {
	if g.turnsAway(w) {
		return
	}
	w.began = g.State.Now()
	if !w.Begin(w.Messages) {
		g.End(w, false)
	}
}

// age notes that a suspect has outlived its window, and then each time that its age has doubled. It
// returns when the next one will.
func (g *Guard) age(now time.Time) (again time.Time) {
	again = now.Add(lifecycle.Idle)
	for w := range g.open {
		n := w.note
		if n.work != w || !n.isSuspect() || w.began.IsZero() || w.of.hasLeft() || n.Lived >= longestWindow {
			continue
		}
		if age := now.Sub(w.began); age >= max(n.Window, 2*n.Lived) {
			n.Lived = age
			w.of.change()
		}
		again = lifecycle.Earlier(again, w.began.Add(max(n.Window, 2*n.Lived)))
	}
	return again
}

// End closes the note of work that is over. If its code has run and returned, its message is cleared.
func (g *Guard) End(w *Work, hasReturned bool) {
	delete(g.open, w)
	if g.trial == w {
		g.endTrial()
	}
	n := w.note
	if n == nil || n.work != w || w.of.hasLeft() {
		return
	}
	n.Open, n.Lived, n.work = false, 0, nil
	if hasReturned && n.isSuspect() {
		*n = note{Messages: n.Messages - 1, Window: firstWindow, asked: g.State.Now()}
	}
	if (!n.isSuspect() || n.Messages <= 0) && w.of.Notes[w.key] == n {
		delete(w.of.Notes, w.key)
	}
	w.of.change()
}
