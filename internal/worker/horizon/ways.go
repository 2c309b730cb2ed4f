package horizon

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon/topology"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file reports the ways on which records come to a function with timers, and which the module
// does not declare. The gate does not learn them: the first such record may lie in the backlog.

// mostWays bounds what is remembered, because functions may make names up.
const mostWays = 1024

// way is how a message has come to a function.
type way struct {
	topic    string // of the sender's record; empty: the sender has got a message
	from, to protocol.TypeName
}

// ways has what the worker has seen under one version of the module.
type ways struct {
	*assignment
	sorts      bool // a way matters also to a function without timers, because its messages are sorted
	module     *module.Module
	seen       map[way]bool
	last       way
	timers     map[protocol.TypeName]bool
	unreported []way // undeclared, to functions that have had no timer so far
	slow       slowRepliers
}

func (ws *ways) resetWays(m *module.Module, sorts bool) {
	if ws.module != m {
		*ws = ways{assignment: ws.assignment, sorts: sorts, module: m, seen: map[way]bool{}, timers: map[protocol.TypeName]bool{}}
		ws.Undeclared.Set(0)
	}
}

func (ws *ways) noteWay(w way) {
	ws.last = w
	if ws.seen[w] || len(ws.seen) >= mostWays || w.to.Namespace == protocol.HTTPNamespace {
		return
	}
	ws.seen[w] = true
	leadsToSender := func(t topology.Topic) bool {
		return t.Name == w.topic || w.topic == "" && slices.Contains(t.Reaches, w.from)
	}
	first := slices.IndexFunc(ws.Topics, leadsToSender)
	declared := slices.ContainsFunc(ws.Topics, func(t topology.Topic) bool { return leadsToSender(t) && slices.Contains(t.Reaches, w.to) })
	if first >= 0 && !declared && w.from != w.to && !ws.IsTimedOut(w.from, w.to) {
		w.topic = ws.Topics[first].Name
		ws.unreported = append(ws.unreported, w)
		ws.reportWays()
	}
}

// noteTimers notes that a function gets delayed messages.
func (ws *ways) noteTimers(fn protocol.TypeName) {
	if !ws.timers[fn] && len(ws.timers) < mostWays {
		ws.timers[fn] = true
		ws.reportWays()
	}
}

func (ws *ways) reportWays() {
	ws.unreported = slices.DeleteFunc(ws.unreported, func(w way) bool {
		if merges := ws.sorts && ws.Lane(w.to) > 0; !ws.timers[w.to] && !merges {
			return false
		}
		ws.Undeclared.Inc()
		ws.Log.Warn("records reach a function on a way that the module does not declare, so they may be overtaken after an outage",
			"topic", w.topic, "through", w.from.String(), "function", w.to.String(), "remedy", "add "+w.to.String()+" to reaches of the topic")
		return true
	})
}
