package task

import (
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
)

// The modes of an application, as scripts and the names of tests have them.
const (
	inClockMode   = "clock"   // timersWait: 0s
	inArrivalMode = "arrival" // the default
	inTimeMode    = "time"    // backlogOrder: time
)

var testedModes = []string{inClockMode, inArrivalMode, inTimeMode}

// testGate plays the worker's gate for one task. Scripts, traces, the model and benchmarks share it.
type testGate struct {
	twoLanes
	mode   string
	task   *Task
	printf func(format string, args ...any)
}

func (g *testGate) Hurry(q *Queue) { g.printf("hurry %s", addressText(q.Address())) }

// attach puts the task into the mode, as a worker does after a restore and after a reload.
func (g *testGate) attach() error {
	g.twoLanes = twoLanes{}
	if g.mode == inClockMode {
		return nil
	}
	if err := g.task.Ordering.UseGate(g, len(g.twoLanes)); err != nil || g.mode == inArrivalMode {
		return err
	}
	return g.task.Ordering.OrderByTime(TimeConfig{
		Late:     func(l Late) { g.printf("a message of %d to %s is late by %d", l.Time, addressText(l.To), l.By) },
		Has:      func(string) bool { return true },
		TimedOut: func(_, _ protocol.TypeName) bool { return false },
		Answered: &Answered{},
	})
}

// prove says that the records of a lane have arrived up to a time, and that the messages of its cycle
// have returned up to another.
func (g *testGate) prove(lane int, upTo, returned, now int64) {
	switch g.mode {
	case inClockMode:
		return
	case inArrivalMode:
		g.twoLanes[lane] = timers.Horizon{Millis: upTo, Seq: g.task.Rows.Seq()}
	case inTimeMode:
		g.twoLanes[lane] = timers.Open(upTo)
		g.task.Ordering.ByTime.Advance(lane, upTo, now)
		g.task.Ordering.ByTime.Returned(lane, returned)
	}
	g.task.Ordering.Settle(lane, min(upTo, returned))
}

// fire delivers the timers that the task lets fire, and returns them.
func (g *testGate) fire(now int64, limit int) ([]protocol.Envelope, error) {
	fired, err := g.task.Timers.TakeDue(now, limit)
	for _, e := range fired {
		g.printf("fires %s to %s", textOf(e.Invocation), addressText(e.Target))
		if displaced := g.task.Deliver(e, now); displaced {
			continue
		}
		if q := g.task.Queues.Hasten(e.Target, e.Time); q != nil && g.mode != inClockMode {
			g.Hurry(q)
		}
	}
	return fired, err
}

// arrive hands in a record. By time, a record with one message waits for the watermark.
func (g *testGate) arrive(s *Source, offset int64, envelopes []protocol.Envelope, now int64) {
	if g.mode == inTimeMode && len(envelopes) == 1 {
		g.task.Ordering.ByTime.Buffer(s, offset, &envelopes[0], "", now)
	} else {
		g.task.Arrive(s, offset, envelopes, now)
	}
}

func (w *world) setMode(args []string) error {
	if !slices.Contains(testedModes, args[0]) {
		return fmt.Errorf("the modes are %v", testedModes)
	}
	w.mode, w.ingress = args[0], true
	return w.start()
}

func (w *world) expectForgetting([]string) error { w.registry.ExpectForgetting(); return nil }

func (w *world) prove(args []string) error {
	plain, values := named(args)
	for lane := range w.modeGate.twoLanes {
		if number(values["lane"], lane) == lane {
			w.modeGate.prove(lane, int64(number(plain[0], 0)), int64(number(values["returned"], NoCycle)), w.millis())
		}
	}
	return nil
}

func (w *world) stampedRecord(args []string) error {
	name, offset := at(args[0])
	e := inputOf(args[1])
	e.Time = int64(number(args[2], 0))
	w.modeGate.arrive(w.source(name), offset, []protocol.Envelope{e}, w.millis())
	return nil
}

// twoLanes is a gate with one lane for function f, and one for all others.
type twoLanes [2]timers.Horizon

func (*twoLanes) Lane(fn protocol.TypeName) int {
	if fn.Name == "f" {
		return 0
	}
	return 1
}

func (g *twoLanes) Horizon(lane int, _ int32, _ int64) timers.Horizon { return g[lane] }
func (*twoLanes) Hurry(*Queue)                                        {}
