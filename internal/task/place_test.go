package task

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// orderedWorld is a task that goes by time, and the address f/a in it. Its present is at 1,000 s.
type orderedWorld struct {
	*mapWorld
	to   protocol.Address
	late int
}

func newOrderedWorld(t *testing.T, seed uint64) *orderedWorld {
	w := &orderedWorld{mapWorld: newMapWorld(t, seed), to: address("f/a")}
	w.end = 10_000
	w.restart()
	return w
}

func (w *orderedWorld) restart() {
	w.crash()
	w.check(w.task.Ordering.UseGate(&w.gate, 2))
	w.check(w.task.Ordering.OrderByTime(TimeConfig{Late: func(Late) { w.late++ }}))
	w.task.Ordering.ByTime.Returned(0, NoCycle)
}

func (w *orderedWorld) envelope(from string, second int, text string) protocol.Envelope {
	e := newMessage(w.to, new(address(from)), text)
	e.Time = int64(second) * 1000
	return e
}

func (w *orderedWorld) send(from string, second int, text string) {
	w.task.Deliver(w.envelope(from, second, text), w.now.UnixMilli())
}

// call answers the next call of an address, if it has one, and returns its texts.
func (w *orderedWorld) call(to protocol.Address, e Effects) (texts []string) {
	q := w.task.Queues.find(to)
	if q == nil {
		return nil
	}
	if c := must(w.task.Take(new(Call), q, 50, 1<<20, w.now)); c != nil {
		for _, invocation := range c.Invocations() {
			_, text, _ := strings.Cut(textOf(invocation), ">")
			texts = append(texts, text)
		}
		w.check(c.Apply(&e, w.now))
	}
	return texts
}

func (w *orderedWorld) drain() (all []string) {
	for texts := w.call(w.to, Effects{}); len(texts) > 0; texts = w.call(w.to, Effects{}) {
		all = append(all, texts...)
	}
	return all
}

func TestOwnMessagesAndRepliesTakeTheirPlacesInAnyQueue(t *testing.T) {
	for _, length := range []int{3, 2000} {
		for commits := range 3 {
			w := newOrderedWorld(t, 0)
			for range length {
				w.send("g/x", 500, "later")
			}
			if commits > 0 {
				w.commit()
				w.restart()
			}
			w.send("h/x", 20, "reply")
			w.send("f/a", 30, "page")
			if commits > 1 {
				w.commit()
				w.restart()
			}
			shown, own := w.task.Status(w.to).Messages, must(w.task.OwnMessages(w.to))
			got := append(w.call(w.to, effectsOf(w.to, "forget")), w.drain()...)
			if fmt.Sprint(got[:3]) != "[reply page later]" || len(got) != length+2 || shown != len(got) || own != 1 || w.late > 0 {
				t.Errorf("%d queued, %d commits: %d messages begin with %v; %d were shown, %d own, %d late", length, commits, len(got), got[:3], shown, own, w.late)
			}
		}
	}
}

// The messages come from a mailbox, of which a restart reads again what is not committed.
func TestASendersOrderHoldsInLongQueuesWhateverTheTimes(t *testing.T) {
	for seed := range uint64(20) {
		w := newOrderedWorld(t, seed)
		var mailbox []protocol.Envelope
		var got []string
		s, committed := NewSource("mailbox", 0, [16]byte{}, state.Progress{}), 0
		w.task.Begin(s)
		read := func() {
			for offset := s.Next(); offset < int64(len(mailbox)); offset++ {
				w.task.Arrive(s, offset, mailbox[offset:offset+1], w.now.UnixMilli())
			}
		}
		send := func() {
			from, second := []string{"f/a", "g/x", "h/x"}[w.random.IntN(3)], 1+w.random.IntN(900)
			for range []int{1, 2, 300}[w.random.IntN(3)] {
				mailbox = append(mailbox, w.envelope(from, second, fmt.Sprintf("%s %05d", from, len(mailbox))))
			}
		}
		for range 60 {
			w.task.limits.messages = 300
			switch w.random.IntN(6) {
			case 0:
				w.commit()
				committed = len(got)
			case 1:
				w.restart()
				progress, _, err := Progress(w.countingDisk, "mailbox", 0)
				w.check(err)
				s, got = NewSource("mailbox", 0, [16]byte{}, progress), got[:committed]
				w.task.AddSource(s)
			case 2, 3:
				got = append(got, w.call(w.to, Effects{})...)
			default:
				send()
				read()
			}
		}
		read()
		got = append(got, w.drain()...)
		w.commit()
		slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(a[:3], b[:3]) })
		if !slices.IsSorted(got) || len(got) != len(mailbox) || len(slices.Compact(got)) != len(mailbox) {
			t.Errorf("seed %d: %d of %d messages have come, or a sender's are out of order", seed, len(got), len(mailbox))
		}
		if len(w.task.Ordering.ByTime.beside) != 0 || w.task.Queues.BacklogOf(w.to.Type) != 0 || len(w.kind(state.KindTimer))+len(w.kind(state.KindToken)) > 0 {
			t.Errorf("seed %d: rows or counts are left", seed)
		}
	}
}

func TestATimerWaitsForAnEarlierMessageBehindManyWebRequests(t *testing.T) {
	w := newOrderedWorld(t, 0)
	for range 2 * shortQueue {
		w.task.Deliver(newMessage(w.to, nil, ">request"), w.now.UnixMilli())
	}
	payment := newMessage(w.to, nil, ">payment")
	payment.Time = 10_000
	w.task.Deliver(payment, w.now.UnixMilli())
	w.setTimer(w.to, -time.Minute, "", "deadline")
	w.fireDue()
	if got := w.drain(); fmt.Sprint(got[2*shortQueue:]) != "[payment deadline]" || w.late > 0 {
		t.Errorf("the last messages are %v, and %d are late", got[2*shortQueue:], w.late)
	}
}

func TestTimersBeyondTheLimitStayHeldForTheirCycle(t *testing.T) {
	const count = 30
	w := newOrderedWorld(t, 0)
	w.task.limits.timers.Parked = 8
	now, ids := w.now.UnixMilli(), []protocol.Address{}
	for i := range count {
		ids = append(ids, address(fmt.Sprint("f/", i)))
		w.setTimer(ids[i], time.Duration(i-count)*time.Second, "", fmt.Sprint(i))
	}
	for i := range count {
		w.task.Ordering.ByTime.Returned(0, now+int64(i-count)*1000)
		w.gate[0] = timers.Open(now)
		must(w.task.Timers.TakeDue(now, 100))
		var got []string
		for _, to := range ids {
			got = append(got, w.call(to, Effects{})...)
		}
		if !slices.Equal(got, []string{fmt.Sprint(i)}) {
			t.Fatalf("at timer %d, %v have fired", i, got)
		}
	}
}

func TestAnEndlessChainOfOwnMessagesStarvesNoRecord(t *testing.T) {
	w := newOrderedWorld(t, 0)
	w.send("g/x", 500, "stop")
	w.task.Ordering.Settle(0, 600_000)
	for range longChain + 1 {
		w.send("f/a", 1, "again")
		w.now = w.now.Add(time.Second)
		if slices.Contains(w.call(w.to, Effects{}), "stop") && w.late == 1 {
			return
		}
	}
	t.Errorf("the record still waits, or %d messages are late", w.late)
}

func TestAChainIsCountedAcrossItsEmptyQueueUntilAnotherMessageComes(t *testing.T) {
	for name, c := range map[string]struct {
		others []string // the senders of the messages that interrupt the chain
		late   int
	}{"unbroken": {nil, 1}, "broken": {[]string{"g/x"}, 0}, "broken, and the queue stays": {[]string{"g/x", "f/a"}, 0}} {
		w := newOrderedWorld(t, 0)
		w.task.Ordering.Settle(0, 600_000)
		for i := range longChain + 1 {
			w.send("f/a", 1, "again")
			w.now = w.now.Add(time.Second)
			w.drain()
			if i != longChain/2 {
				continue
			}
			for _, from := range c.others {
				w.send(from, 600, "other")
			}
			w.drain()
		}
		if w.late != c.late || len(w.task.Ordering.ByTime.chains) > 0 {
			t.Errorf("%s: %d messages are late, want %d; %d chains are left", name, w.late, c.late, len(w.task.Ordering.ByTime.chains))
		}
	}
}

func TestALoopThatWasLiveKeepsItsPlaceAfterAnOutage(t *testing.T) {
	w := newOrderedWorld(t, 0)
	goOn := func(outage time.Duration) {
		again := w.envelope("f/a", 0, "again")
		again.Time, w.now = w.now.UnixMilli(), w.now.Add(outage)
		w.task.Ordering.Settle(0, w.now.UnixMilli())
		w.task.Deliver(again, w.now.UnixMilli())
		w.drain()
		w.now = w.now.Add(time.Second)
	}
	for range longChain + 1 {
		goOn(0)
	}
	if goOn(10 * time.Second); w.late > 0 {
		t.Errorf("%d messages are late", w.late)
	}
}

func TestAFailingAddressHoldsTheWatermarkUpToAStatedBound(t *testing.T) {
	for bound, want := range map[time.Duration]string{0: "[true true true true]", time.Minute: "[true true false false]"} {
		w := newOrderedWorld(t, 0)
		w.task.Ordering.ByTime.Bound = bound
		w.send("g/x", 1, "poison")
		w.next(w.to).Failed(w.now.Add(100 * time.Hour))
		var holds []bool
		for _, d := range []time.Duration{0, time.Minute, time.Second, 24 * time.Hour} {
			w.now = w.now.Add(d)
			holds = append(holds, w.task.Ordering.ByTime.Earliest(0, w.now) == 1000)
		}
		if fmt.Sprint(holds) != want {
			t.Errorf("with the bound %v the watermark is held: %v, want %s", bound, holds, want)
		}
	}
}

func TestAMessageIsLateBehindAPendingRowThatCameEarly(t *testing.T) {
	w := newOrderedWorld(t, 0)
	w.send("g/x", 500, "early")
	w.commit()
	w.drain()
	w.send("h/x", 20, "passed")
	w.drain()
	if w.late != 1 {
		t.Errorf("%d messages are late", w.late)
	}
}
