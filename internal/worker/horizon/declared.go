package horizon

import (
	"fmt"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon/topology"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// DeclaredCycles returns a note for each function whose timers wait for a cycle in a backlog. It
// builds a worker's graph of lanes, so that validate names exactly what a worker waits for.
func DeclaredCycles(m *module.Module) (notes []module.Problem) {
	if m.Application.BacklogOrder != module.BacklogOrderTime {
		return nil
	}
	positions := map[string]module.Position{}
	for _, in := range m.Ingresses {
		for _, t := range in.Topics {
			positions[in.SourceName(t.Topic)] = t.Position
		}
	}
	for _, f := range topology.FlowsOf(topology.Of(m)).Lanes {
		if len(f.Returning) == 0 {
			continue
		}
		notes = append(notes, module.Problem{
			Position: positions[f.ClosedBy[0]],
			Message: m.Hide(fmt.Sprintf("%s is in a cycle by reaches of topic %s: if it has timers, they wait for the messages that come back, "+
				"which slows a backlog down", f.Function, strings.Join(f.ClosedBy, " and "))),
			Hint: m.Hide("if nothing needs to wait for them, " + newAdviser(m).onCycle(f.Function, f.ClosedBy)),
		})
	}
	return notes
}
