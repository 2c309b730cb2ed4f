package operate

import (
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon/topology"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// countHeld adds the held messages to their functions. After a takeover, a function may have nothing
// else in this worker, so those that the topics name are asked too.
func (c *Control) countHeld(m *module.Module, of func(protocol.TypeName) *control.Function) {
	graph, functions := topology.Of(m), map[protocol.TypeName]bool{}
	for _, fn := range graph.Functions() {
		functions[fn] = true
	}
	for fn := range c.parts.Functions {
		functions[fn] = true
	}
	for t := range c.parts.Tasks {
		t.Queues.Backlog(func(fn protocol.TypeName, _ int) { functions[fn] = true })
		for fn := range functions {
			if n := t.Timers.HeldMessages(fn); n > 0 {
				of(fn).HeldMessages += n
			}
		}
	}
}
