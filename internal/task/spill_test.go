package task

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A long queue that goes to disk does so in portions: a transaction that had all of it would keep everybody waiting.
func TestAQueueIsCopiedInPortions(t *testing.T) {
	const messages, portion = 100, 30
	w := newWorld()
	if err := w.addSource([]string{"in/0@0"}); err != nil {
		t.Fatal(err)
	}
	for i := range messages {
		w.task.Arrive(w.task.sources[0], int64(i), []protocol.Envelope{newMessage(address("f/a"), nil, fmt.Sprint("m", i))}, w.millis())
	}
	if found := w.task.Queues.SpillOldest(1, nil); found != w.held {
		t.Errorf("%d bytes were found, %d are held", found, w.held)
	}
	for copied := 0; copied < messages; {
		before := w.held
		w.task.Queues.LimitCopies(portion, 1<<20, 0)
		if !w.task.Rows.Touched() {
			t.Fatalf("no cut is asked for with %d of %d messages copied", copied, messages)
		}
		if err := w.commit(nil); err != nil {
			t.Fatal(err)
		}
		now := w.task.Queues.Pending.Count().Pending
		if now-copied > portion || now == copied || w.held >= before {
			t.Fatalf("%d messages more were copied, %d may be; %d bytes are held after %d", now-copied, portion, w.held, before)
		}
		copied = now
	}
	if w.held != 0 || w.task.Queues.Copies() {
		t.Errorf("%d bytes are held, more is to be copied: %v", w.held, w.task.Queues.Copies())
	}
	if err := invariants(w.task, w.disk, w.held); err != nil {
		t.Error(err)
	}
}

// Where there are many cuts, the copies are spread over them.
func TestCopiesAreSpreadOverTheCuts(t *testing.T) {
	const messages, within = 100, 100 * time.Millisecond
	w := newWorld()
	if err := w.addSource([]string{"in/0@0"}); err != nil {
		t.Fatal(err)
	}
	for i := range messages {
		w.task.Arrive(w.task.sources[0], int64(i), []protocol.Envelope{newMessage(address("f/a"), nil, fmt.Sprint("m", i))}, w.millis())
	}
	w.task.Queues.SpillOldest(1, nil)
	w.task.Queues.LimitCopies(0, 0, within)
	if err := w.commit(nil); err != nil { // from here on the time between cuts is known
		t.Fatal(err)
	}
	w.task.Queues.LimitCopies(messages, 1<<20, within)
	for cut := 1; cut <= 5; cut++ {
		w.now = w.now.Add(within / 10)
		if err := w.commit(nil); err != nil {
			t.Fatal(err)
		}
		if copied, most := w.task.Queues.Pending.Count().Pending, cut*(messages/10+1); copied > most || copied < most-cut {
			t.Errorf("%d messages are copied after %d cuts, want about %d", copied, cut, most)
		}
	}
	w.now = w.now.Add(within)
	if err := w.commit(nil); err != nil {
		t.Fatal(err)
	}
	if copied := w.task.Queues.Pending.Count().Pending; copied != messages {
		t.Errorf("%d of %d messages are copied after the whole time", copied, messages)
	}
}

// Most of the time no message is too old, and that is known without a look at every address. One that is must be found all the same.
func TestInputsThatAreTooOldAreFound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld()
		if err := w.addSource([]string{"in/0@0"}); err != nil {
			t.Fatal(err)
		}
		s := w.task.sources[0]
		arrived := map[string]int64{} // of those that are not done
		for i := range rapid.IntRange(1, 40).Draw(t, "records") {
			w.now = w.now.Add(time.Duration(rapid.IntRange(0, 3*arrivalStep/2).Draw(t, "pause")) * time.Millisecond)
			name := fmt.Sprint("f/", i)
			w.task.Arrive(s, int64(i), []protocol.Envelope{newMessage(address(name), nil, "m")}, w.millis())
			arrived[name] = w.millis()
			for _, done := range slices.Sorted(maps.Keys(arrived)) {
				if !rapid.Bool().Draw(t, "done") {
					continue
				}
				if err := must(w.task.Take(new(Call), w.task.Queues.find(address(done)), 1, 100, w.now)).Apply(&Effects{}, w.now); err != nil {
					t.Fatal(err)
				}
				delete(arrived, done)
			}
			if rapid.Bool().Draw(t, "commit") {
				if err := w.commit(nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		before := w.millis() - int64(rapid.IntRange(0, 10*arrivalStep).Draw(t, "age"))
		want := 0
		for _, at := range arrived {
			if at < before {
				want++
			}
		}
		if got := w.task.Queues.Unblock(s, 0, 1000, before); got != want {
			t.Errorf("%d addresses have a message that is too old, %d were found", want, got)
		}
	})
}

func TestAnInputIsTooOldAlsoAfterTheClockWasSetBack(t *testing.T) {
	w := newWorld()
	if err := w.addSource([]string{"in/0@0"}); err != nil {
		t.Fatal(err)
	}
	s := w.task.sources[0]
	w.task.Arrive(s, 0, []protocol.Envelope{newMessage(address("f/a"), nil, "m")}, 3_600_000)
	if err := must(w.task.Take(new(Call), w.task.Queues.find(address("f/a")), 1, 100, w.now)).Apply(&Effects{}, w.now); err != nil {
		t.Fatal(err)
	}
	w.task.Arrive(s, 1, []protocol.Envelope{newMessage(address("f/b"), nil, "m")}, 60_000)
	if found := w.task.Queues.Unblock(s, 0, 1000, 120_000); found != 1 {
		t.Errorf("%d messages are too old, want 1", found)
	}
}
