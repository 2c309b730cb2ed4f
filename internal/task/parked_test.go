package task

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// fireDue plays the loop behind an open gate.
func (w *mapWorld) fireDue() {
	now := w.now.UnixMilli()
	w.gate = twoLanes{timers.Open(now), timers.Open(now)}
	for w.task.NextMillis() > 0 && w.task.NextMillis() <= now {
		for _, e := range must(w.task.Timers.TakeDue(now, 10)) {
			if displaced := w.task.Deliver(e, now); !displaced {
				w.task.Queues.Hasten(e.Target, e.Time)
			}
		}
	}
}

func (w *mapWorld) setTimer(to protocol.Address, after time.Duration, token, text string) {
	w.task.Timers.Add(w.now.Add(after).UnixMilli(), state.Timer{Sender: to.ID, Token: token, Envelope: protocol.AppendEnvelope(nil, newMessage(to, &to, text))})
}

// next takes the next call of an address, and reads its states.
func (w *mapWorld) next(to protocol.Address) *Call {
	c := must(w.task.Take(new(Call), w.task.Queues.find(to), 100, 1<<20, w.now))
	w.check(c.Complete(w.Get, w.now))
	return c
}

func TestAParkedTimerSeesWhatHadNotExpiredAtItsDate(t *testing.T) {
	for _, recordAfter := range []time.Duration{time.Second, 2 * entryLife} {
		w, to := newMapWorld(t, 0), address("g/a")
		w.check(w.task.Ordering.UseGate(&w.gate, 2))
		must(w.task.Registry.Register(to.Type, []protocol.StateSpec{{Name: "cart", Type: "t/long", Mode: protocol.ExpireAfterWrite, ExpireAfter: entryLife}}))
		w.change("g/a", puts(0, 1), false)
		w.task.States.SetValue(to, "cart", state.Value{Type: "t/long"}, w.now)
		w.setTimer(to, entryLife/2, "remind", "reminder")
		w.commit()
		w.task.Deliver(newMessage(to, nil, "record"), w.now.Add(recordAfter).UnixMilli())
		w.now = w.now.Add(time.Hour)
		w.fireDue()
		w.task.Ordering.Settle(1, w.now.UnixMilli())
		answerAndSweep := func(c *Call) {
			w.check(c.Apply(&Effects{}, w.now))
			must(w.task.States.Sweep(w.now))
			w.idle(10)
		}
		answerAndSweep(w.next(to))
		w.fireDue()
		c := w.next(to)
		if v, _ := c.ReadMap(mapstate.Read{Map: "m", Keys: []string{"n000000"}}); !c.AppendStates(nil)[1].Present || len(v.Entries) != 1 {
			t.Errorf("behind a record at %v, the timer sees the state: %t, and %d entries", recordAfter, c.AppendStates(nil)[1].Present, len(v.Entries))
		}
		answerAndSweep(c)
		if rows := w.kind(state.KindValue); len(rows) > 0 {
			t.Errorf("the sweeps have left %q", rows)
		}
	}
}

// answerAll answers the calls of an address, and returns the texts of each. The text "end" forgets.
func (w *mapWorld) answerAll(to protocol.Address) (calls []string) {
	for w.fireDue(); w.task.Ordering.Unfinished(to) > 0; w.fireDue() {
		c, e, texts := w.next(to), Effects{}, []string{}
		for _, invocation := range c.Invocations() {
			texts = append(texts, strings.TrimPrefix(textOf(invocation), addressText(to)+">"))
		}
		if slices.Contains(texts, "end") {
			e = effectsOf(to, "forget")
		}
		calls = append(calls, strings.Join(texts, "+"))
		w.check(c.Apply(&e, w.now))
	}
	return calls
}

func TestATimerThatForgetsCancelsTheLaterTimersOfAnOutage(t *testing.T) {
	for _, c := range []struct{ record, timers, want string }{
		{"", "end bill", "end"},
		{"", "first second end bill bill", "first second end"},
		{"record", "first end bill", "record first end"},
		{"record", "first end " + strings.Repeat("bill ", 48), "record first end"},
	} {
		w, to := newMapWorld(t, 0), address("f/a")
		w.check(w.task.Ordering.UseGate(&w.gate, 2))
		w.task.Registry.ExpectForgetting()
		for i, text := range strings.Fields(c.timers) {
			w.setTimer(to, time.Duration(i)*time.Second, "", text)
		}
		if c.record != "" {
			w.task.Deliver(newMessage(to, nil, c.record), w.now.UnixMilli())
		}
		w.now = w.now.Add(time.Hour)
		if got := strings.Join(w.answerAll(to), " "); got != c.want || w.task.Timers.CountsMessages() {
			t.Errorf("the calls are %q, want %q; timers stay parked: %t", got, c.want, w.task.Timers.CountsMessages())
		}
	}
}

func TestOwnMessagesAreDroppedFromMemoryAndFromDisk(t *testing.T) {
	for stored := range 6 {
		w, to := newMapWorld(t, 0), address("f/a")
		w.task.Rows.StartAt(1)
		w.task.Queues.Pause(to, "ann")
		for i, from := range []*protocol.Address{&to, nil, &to, nil, &to} {
			w.task.Deliver(newMessage(to, from, "abcde"[i:i+1]), w.now.UnixMilli())
			if i < stored {
				w.commit()
			}
		}
		own := must(w.task.OwnMessages(to))
		w.check(w.task.DropOwnMessages(to))
		w.task.Queues.Unpause(to)
		got := strings.Join(w.answerAll(to), "+")
		w.commit()
		if own != 3 || got != "b+d" || w.task.Queues.Pending.Count() != (Rows{}) || w.task.Queues.heap.messages != 0 || w.task.Queues.Addresses() > 0 || len(w.kind(state.KindPending)) > 0 {
			t.Errorf("with %d on disk, %d are own and %q are called; %+v and %d bytes are left", stored, own, got, w.task.Queues.Pending.Count(), w.task.Queues.heap.messages)
		}
	}
}

func TestAForgetThatComesTooLateForATimerIsTold(t *testing.T) {
	for _, expected := range []bool{false, true} {
		w, to, told := newMapWorld(t, 0), address("f/a"), false
		w.check(w.task.Ordering.UseGate(&w.gate, 2))
		if expected {
			w.task.Registry.ExpectForgetting()
		}
		w.task.firedBeforeForget = func(protocol.Address) { told = true }
		w.setTimer(to, 0, "", "end")
		w.setTimer(to, time.Second, "", "bill")
		w.now = w.now.Add(time.Hour)
		if calls := w.answerAll(to); told == expected {
			t.Errorf("the calls are %q, and the worker is told: %t", calls, told)
		}
	}
}

func TestTheMessagesBeyondTheSearchForOwnOnesAreCounted(t *testing.T) {
	w, to := newMapWorld(t, 0), address("f/a")
	w.task.Rows.StartAt(1)
	w.task.limits.searchedForOwn = 3
	w.task.Queues.Pause(to, "ann")
	for range 5 {
		w.task.Deliver(newMessage(to, &to, "bill"), w.now.UnixMilli())
	}
	w.commit()
	if own, left := must(w.task.OwnMessages(to)), w.task.Queues.Unsearched(to); own != 3 || left != 2 {
		t.Errorf("%d are found, and %d are not searched", own, left)
	}
}

func TestTheLateTimerOfAWindowCopiesNoBacklogIntoTheChangelog(t *testing.T) {
	const records = 20
	w, to, s := newMapWorld(t, 0), address("f/a"), NewSource("in", 0, [16]byte{1}, state.Progress{})
	w.task.Rows.StartAt(1)
	w.task.AddSource(s)
	w.check(w.task.Ordering.UseGate(&w.gate, 2))
	for i, text := range []string{"first", "second"} {
		envelope := protocol.AppendEnvelope(nil, newMessageOfType(to, &to, windowtimer.Timer, text))
		w.task.Timers.Add(w.now.Add(time.Duration(i)*time.Second).UnixMilli(), state.Timer{Sender: to.ID, Envelope: envelope})
	}
	for offset := range int64(records) {
		w.task.Arrive(s, offset, []protocol.Envelope{newMessage(to, nil, "r")}, w.now.UnixMilli())
	}
	w.now = w.now.Add(time.Hour)
	w.fireDue()
	w.commit()
	if rows := len(w.kind(state.KindPending)); rows > 0 {
		t.Errorf("%d pending rows", rows)
	}
	if got, want := strings.Join(w.answerAll(to), " "), strings.Repeat("r+", records-1)+"r first+second"; got != want {
		t.Errorf("the calls are %q, want %q", got, want)
	}
}

func TestAllIsDoneAlthoughTimersWaitBesideBacklogs(t *testing.T) {
	for seed := range uint64(pinnedSeeds) {
		d := newDriver(t, inArrivalMode, seed, io.Discard)
		d.windows = true
		d.run()
	}
}
