package task

import (
	"slices"
	"strings"

	"pgregory.net/rapid"
)

// By the clock, the model says exactly which timers fire. Behind a gate, a task may let a due timer
// wait. So there the model follows the task, and checks that each timer was allowed to fire, and to
// take its place. That no timer waits for ever shows at the end of a run. The model has no reorder
// buffer and no messages beside a queue: the traces and place_test.go have those.

func (s *schedule) fire(t *rapid.T) {
	if s.model.gated && rapid.IntRange(0, 3).Draw(t, "unproven") < 3 {
		s.modeGate.prove(rapid.IntRange(0, 1).Draw(t, "lane"), s.millis(), NoCycle, s.millis())
	}
	s.fireUpTo(t, rapid.IntRange(1, 4).Draw(t, "limit"))
}

func (s *schedule) fireUpTo(t *rapid.T, limit int) {
	fired, err := s.modeGate.fire(s.millis(), limit)
	if err != nil {
		t.Fatal(err)
	}
	if s.model.gated {
		s.firedAt = s.millis()
		s.followTimers(t)
		return
	}
	var has, want []string
	for _, e := range fired {
		has = append(has, textOf(e.Invocation)+" to "+addressText(e.Target))
		s.model.deliver(e)
	}
	for _, d := range s.model.fire(s.millis(), limit) {
		want = append(want, d.text+" to "+d.target)
	}
	if !slices.Equal(has, want) {
		t.Fatalf("fired are\n%s\nshould be\n%s", strings.Join(has, "\n"), strings.Join(want, "\n"))
	}
}

// followTimers fires those timers in the model that have appeared in the queues of the task.
func (s *schedule) followTimers(t *rapid.T) {
	for _, fn := range functions {
		for _, id := range ids {
			s.followTimersOf(t, fn+"/"+id)
		}
	}
}

func (s *schedule) followTimersOf(t *rapid.T, name string) {
	for place, m := range must(s.task.Messages(address(name), 1<<30)) {
		text := textOf(m.Invocation)
		i := slices.IndexFunc(s.model.delays, func(d delayed) bool { return d.text == text && d.target == name })
		if i < 0 {
			continue
		}
		s.checkFiring(t, s.model.delays[i], place)
		s.model.delays = slices.Delete(s.model.delays, i, i+1)
		s.model.born[text]++
		s.model.queues[name] = slices.Insert(s.model.queues[name], place, item{text: text, bytes: len(m.Invocation), source: -1, arrived: s.millis()})
	}
}

// checkFiring checks a timer that takes a place in its queue.
func (s *schedule) checkFiring(t *rapid.T, d delayed, place int) {
	to, queue := address(d.target), s.model.queues[d.target]
	isEarlier := func(in item) bool { return in.arrived < d.at }
	switch horizon := s.modeGate.twoLanes[s.modeGate.Lane(to.Type)]; {
	case d.at > horizon.Millis:
		t.Fatalf("%+v fires at the horizon %d", d, horizon.Millis)
	case slices.ContainsFunc(queue[place:], isEarlier):
		t.Fatalf("%+v overtakes an earlier message of %+v", d, queue[place:])
	case d.token != "" && d.id == to.ID && slices.ContainsFunc(queue, isEarlier):
		t.Fatalf("%+v fires, although an earlier message of %+v may cancel it", d, queue)
	case s.mode == inTimeMode:
	case place < len(queue):
		t.Fatalf("%+v does not join the back of %+v", d, queue)
	case slices.ContainsFunc(s.model.delays, func(other delayed) bool { return other.target == d.target && other.at < d.at }):
		t.Fatalf("%+v overtakes an earlier timer of %+v", d, s.model.delays)
	}
}

// mayWaitForTimer reports whether an address may have messages and yet give no call.
func (s *schedule) mayWaitForTimer(name string) bool {
	return s.mode == inTimeMode && slices.ContainsFunc(s.model.delays, func(d delayed) bool { return d.target == name && d.at <= s.millis() })
}

// timesOf returns the time by which a call judges expiry, and the time from which its writes live.
func (s *schedule) timesOf(c *invoked) (judged, written int64) {
	first, latest := c.Times()
	switch s.mode {
	case inArrivalMode:
		return first, s.millis()
	case inTimeMode:
		return c.Expiry.Of(nil, s.now).UnixMilli(), latest
	}
	return s.millis(), s.millis()
}
