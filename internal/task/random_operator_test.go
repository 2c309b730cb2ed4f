package task

import (
	"slices"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// operate does what an operator may do to an address.
func (s *schedule) operate(t *rapid.T) {
	name := drawAddress(t)
	a := address(name)
	switch rapid.SampledFrom([]string{"pause", "unpause", "retry", "retry all", "give up", "skip", "set", "delete", "cancel"}).Draw(t, "order") {
	case "pause":
		if s.task.Queues.Pause(a, "somebody") == s.model.paused[name] {
			t.Fatalf("%s is paused: %v", name, s.model.paused[name])
		}
		s.model.paused[name] = true
	case "unpause":
		if s.task.Queues.Unpause(a) != s.model.paused[name] {
			t.Fatalf("%s was paused: %v", name, s.model.paused[name])
		}
		delete(s.model.paused, name)
	case "retry":
		s.task.Queues.Retry(a)
	case "retry all":
		s.task.Queues.RetryAll(a.Type)
		s.task.Queues.Resume(s.millis(), rapid.IntRange(0, 2).Draw(t, "at once"))
	case "give up":
		s.task.Queues.AbandonCall(a)
		delete(s.inFlight, name)
	case "cancel":
		s.cancelTimer(t, a.ID)
	default:
		if s.task.Queues.Busy(a) != (s.inFlight[name] != nil) {
			t.Fatalf("%s is busy: %v", name, s.task.Queues.Busy(a))
		}
		if !s.task.Queues.Busy(a) {
			s.edit(t, name, a)
		}
	}
}

func (s *schedule) cancelTimer(t *rapid.T, id string) {
	token := rapid.SampledFrom([]string{"t", "u"}).Draw(t, "token")
	live := func(d delayed) bool { return d.id == id && d.token == token }
	_, found, err := s.task.Timers.Find(id, token)
	if err == nil {
		err = s.task.Timers.Cancel(id, token)
	}
	if err != nil || found != slices.ContainsFunc(s.model.delays, live) {
		t.Fatalf("token %s of %s is found: %v, %v", token, id, found, err)
	}
	s.model.delays = slices.DeleteFunc(s.model.delays, live)
}

// edit changes the state or the messages of an address that is in no call.
func (s *schedule) edit(t *rapid.T, name string, a protocol.Address) {
	spec := rapid.SampledFrom(s.declared(a.Type)).Draw(t, "state")
	key := name + " " + spec.Name
	switch rapid.SampledFrom([]string{"skip", "set", "delete"}).Draw(t, "edit") {
	case "skip":
		skipped, err := s.task.Skip(a, s.now)
		queue := s.model.queues[name]
		if err != nil || len(skipped) != min(len(queue), 1) || len(skipped) == 1 && textOf(skipped[0].Invocation) != queue[0].text {
			t.Fatalf("skipped %v of %v, %v", skipped, queue, err)
		}
		if len(skipped) == 1 {
			s.model.finish(name, 1)
		}
	case "set":
		text, until := s.text(), int64(0)
		if err := s.task.States.CheckValue(a, spec.Name, spec.Type); err != nil {
			t.Fatal(err)
		}
		s.task.States.SetValue(a, spec.Name, state.Value{Type: spec.Type, Bytes: []byte(text)}, s.now)
		if s.registry.Find(a.Type, spec.Name) != nil {
			until = untilOf(&spec, s.millis())
		}
		s.model.values[key] = lasting{text, until}
		if v, is, err := s.task.States.Value(a, spec.Name); err != nil || !is || string(v.Bytes) != text {
			t.Fatalf("%s is %v, %v, %v after it was set to %s", key, v, is, err, text)
		}
	case "delete":
		s.task.States.DeleteValue(a, spec.Name)
		delete(s.model.values, key)
	}
}

// unpauseAll ends all pauses, and with them what would keep messages for ever.
func (s *schedule) unpauseAll() {
	for name := range s.model.paused {
		s.task.Queues.Unpause(address(name))
	}
	clear(s.model.paused)
}
