package horizon

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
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
	module     *module.Module
	seen       map[way]bool
	last       way
	timers     map[protocol.TypeName]bool
	unreported []way // undeclared, to functions that have had no timer so far
	slow       slowRepliers
}

func (g *Gate) resetWays(m *module.Module) {
	if g.ways.module != m {
		g.ways = ways{module: m, seen: map[way]bool{}, timers: map[protocol.TypeName]bool{}}
		g.Undeclared.Set(0)
	}
}

// Answered notes where a call sends messages. The call must not be applied yet.
func (g *Gate) Answered(c *task.Call, e *task.Effects) {
	if g.wait == 0 || g.whole != nil {
		return
	}
	if g.byTime() {
		g.age(c, e.Messages)
	}
	for i := range e.Messages {
		if w := (way{c.Origin(0).Topic, c.Target.Type, e.Messages[i].Target.Type}); w != g.ways.last {
			g.noteWay(w)
		}
	}
	for i := range e.Delayed {
		g.noteTimers(e.Delayed[i].To.Type)
	}
}

func (g *Gate) noteWay(w way) {
	g.ways.last = w
	if g.ways.seen[w] || len(g.ways.seen) >= mostWays || w.to.Namespace == protocol.HTTPNamespace {
		return
	}
	g.ways.seen[w] = true
	leadsToSender := func(t topic) bool { return t.name == w.topic || w.topic == "" && slices.Contains(t.reaches, w.from) }
	first := slices.IndexFunc(g.topics, leadsToSender)
	declared := slices.ContainsFunc(g.topics, func(t topic) bool { return leadsToSender(t) && slices.Contains(t.reaches, w.to) })
	if first >= 0 && !declared && w.from != w.to && !g.isTimedOut(w.from, w.to) {
		w.topic = g.topics[first].name
		g.ways.unreported = append(g.ways.unreported, w)
		g.reportWays()
	}
}

// noteTimers notes that a function gets delayed messages.
func (g *Gate) noteTimers(fn protocol.TypeName) {
	if !g.ways.timers[fn] && len(g.ways.timers) < mostWays {
		g.ways.timers[fn] = true
		g.reportWays()
	}
}

func (g *Gate) reportWays() {
	g.ways.unreported = slices.DeleteFunc(g.ways.unreported, func(w way) bool {
		if merges := g.byTime() && g.Lane(w.to) > 0; !g.ways.timers[w.to] && !merges {
			return false
		}
		g.Undeclared.Inc()
		g.Log.Warn("records reach a function on a way that the module does not declare, so they may be overtaken after an outage",
			"topic", w.topic, "through", w.from.String(), "function", w.to.String(), "remedy", "add "+w.to.String()+" to reaches of the topic")
		return true
	})
}
