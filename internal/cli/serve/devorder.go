package serve

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// askForBacklogOrder logs a warning if the module shows that results depend on a backlogOrder that
// it does not state. Live, both orders give the same results, so nothing else in dev would tell.
func askForBacklogOrder(p *cli.Program, m *module.Module) {
	if m.Application.BacklogOrder != "" || len(cli.IngressTopics(m)) == 0 || !declaresTime(m) {
		return
	}
	p.Log.Warn("the module declares timers or a TTL, so results after an outage or on an old topic depend on backlogOrder, which it does not state. " +
		"Give the application backlogOrder: time for rules over a stream, which go by the timestamps of the records, " +
		"or backlogOrder: arrival, the default, for conversations with the outside, which go by the clock. " +
		"In a deployed application, a change to time needs all workers stopped")
}

// declaresTime reports whether a handwritten module has timers or a TTL. Most timers and TTLs show
// only in calls, and status has a note for those. The SDK that generates a module sees the code,
// and prints its own line.
func declaresTime(m *module.Module) bool {
	if slices.ContainsFunc(m.Endpoints, func(e module.Endpoint) bool { return e.Wiring != "" }) {
		return false
	}
	return len(m.Timers) > 0 || slices.ContainsFunc(m.Endpoints, func(e module.Endpoint) bool {
		return slices.ContainsFunc(e.States, func(s protocol.StateSpec) bool { return s.ExpireAfter > 0 })
	})
}
