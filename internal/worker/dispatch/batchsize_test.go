package dispatch

import (
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

// sized is an address whose calls have room for some messages.
type sized struct {
	throttle *throttle
	queue    *task.Queue
	task     *task.Task
	room     int
	now      time.Time
}

func newSized(t *throttle, id string, room int) *sized {
	s := &sized{throttle: t, room: room, now: time.Unix(1000, 0)}
	s.task = task.New(task.Config{Registry: states.NewRegistry(), Ready: func(m *task.Queue) { s.queue = m }, Held: func(int64) {}})
	for range 10_000 {
		s.task.Deliver(protocol.Envelope{Target: functionAt(id), Invocation: []byte("i")}, 1)
	}
	return s
}

// send makes the next call and tells how many messages it had, and whether they fitted.
func (s *sized) send(t *testing.T) (messages int, fits bool) {
	t.Helper()
	c := new(Call)
	made, err := s.task.Take(&c.Call, s.queue, s.throttle.fits.limit(s.queue.Address(), 1000, s.now), 1<<20, s.now)
	if err != nil {
		t.Fatal(err)
	}
	if messages = c.Messages(); messages > s.room {
		s.throttle.fits.tooLarge(c, s.now)
		made.Halve()
		return messages, false
	}
	s.throttle.fits.answered(c)
	if err := made.Apply(&task.Effects{}, s.now); err != nil {
		t.Fatal(err)
	}
	return messages, true
}

func TestBatchesComeCloseToWhatFitsAndStayBelow(t *testing.T) {
	for _, room := range []int{1, 3, 20, 838} {
		s := newSized(&throttle{}, "a", room)
		failures, last := 0, 0
		for call := range 40 {
			messages, fits := s.send(t)
			if last = messages; !fits {
				failures++
			}
			if call >= 25 && (!fits || messages < room*3/4) && s.queue.Waiting() > 1000 {
				t.Errorf("room for %d: call %d has %d inputs, which fit: %v", room, call, messages, fits)
			}
			if s.queue.Waiting() < 1000 {
				break
			}
		}
		if failures > 13 {
			t.Errorf("room for %d: %d batches failed", room, failures)
		}
		s.now = s.now.Add(2 * largerAfter)
		if next := s.throttle.fits.limit(s.queue.Address(), 1000, s.now); next <= min(last, room) {
			t.Errorf("room for %d: %d inputs are tried after a while", room, next)
		}
	}
}

func TestOtherAddressesOfAFunctionNeedNotLearnWhatFits(t *testing.T) {
	shared := &throttle{}
	for i := range sameFunction {
		s := newSized(shared, fmt.Sprint(i), 300)
		if messages, _ := s.send(t); messages != 1000 {
			t.Errorf("address %d begins with %d inputs, though few have shown that they do not fit", i, messages)
		}
		for range 5 {
			s.send(t)
		}
	}
	if messages, fits := newSized(shared, "new", 300).send(t); !fits || messages < 200 {
		t.Errorf("one more address begins with %d inputs, which fit: %v", messages, fits)
	}
}

// Three addresses have answers that only fit one by one. The others have small ones.
func TestAFewAddressesWithLargeAnswersDoNotMakeAllBatchesSmall(t *testing.T) {
	now := time.Unix(1000, 0)
	var th throttle
	calls, small := 0, 0
	for range 6000 { // ten minutes, ten calls a second
		now = now.Add(100 * time.Millisecond)
		for _, id := range []string{"x", "y", "z"} {
			c := callWith(t, id, th.fits.limit(functionAt(id), 100, now), now)
			if c.Messages() > 1 {
				th.fits.tooLarge(c, now)
			} else {
				th.fits.answered(c)
			}
		}
		n := th.fits.limit(functionAt("well"), 100, now)
		th.fits.answered(callWith(t, "well", n, now))
		if calls++; n < 50 {
			small++
		}
	}
	if small > calls/10 {
		t.Errorf("%d of %d calls of an address whose answers are small had less than half of the inputs", small, calls)
	}
}

// callWith is a call of an address with so many messages.
func callWith(t *testing.T, id string, messages int, now time.Time) *Call {
	t.Helper()
	var m *task.Queue
	k := task.New(task.Config{Registry: states.NewRegistry(), Ready: func(r *task.Queue) { m = r }, Held: func(int64) {}})
	for range messages {
		k.Deliver(protocol.Envelope{Target: functionAt(id)}, 0)
	}
	c := new(Call)
	_, err := k.Take(&c.Call, m, messages, 1<<20, now)
	if err != nil {
		t.Fatal(err)
	}
	return c
}
