package dispatch

import (
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/canary"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A function beyond mostFunctions shares its calls, so nothing marks them as deserted when a reload gives it an endpoint of its own.
func TestAnAddressDoesNotGoBackAndForthBetweenTheVersionsAfterAReload(t *testing.T) {
	late, trial := protocol.TypeName{Namespace: "shop", Name: "late"}, canary.New(module.AllIDs)
	all, own := &module.Endpoint{Functions: module.Pattern{Namespace: "shop", Name: "*"}}, &module.Endpoint{Functions: module.Pattern(late)}
	serves, turns := all, 0
	d := New(Config{
		Limits: module.Limits{InFlight: 1024}, Answers: invoker.NewBodies(1 << 20),
		Serves: func(fn protocol.TypeName) (*module.Endpoint, bool) {
			if fn == late {
				return serves, true
			}
			return all, true
		},
		Runs: func(*task.Task) bool { turns++; return turns < 100 }, // ends an endless loop
	})
	both := func() Caller { return WithCanary{Caller: &noCalls{}, Canary: &noCalls{}, Trial: trial} }
	d.Add(all, both(), both)
	for i := range mostFunctions {
		d.Endpoint(protocol.TypeName{Namespace: "shop", Name: fmt.Sprint("f", i)})
	}
	registry := states.NewRegistry()
	registry.Heard(late)
	of := task.New(task.Config{Registry: registry, Ready: func(m *task.Queue) { d.Ready(m) }, Held: func(int64) {}})
	of.Deliver(protocol.Envelope{Target: protocol.Address{Type: late, ID: "a"}, Invocation: []byte("i")}, 1)

	serves = own
	d.Replace([]Declared{{Spec: all, Before: all}, {Spec: own, Caller: &noCalls{}}})
	calls := 0
	d.HandOut(time.Now(), func(*Endpoint, *task.Queue) { calls++ })
	if calls != 1 {
		t.Errorf("the address has had %d turns and %d calls", turns, calls)
	}
}
