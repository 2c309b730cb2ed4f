package task

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapguess"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// mapUsage is what a worker has seen of how one version of a function reads one of its maps.
type mapUsage struct {
	learner *mapguess.Learner

	// Only the loop touches these fields: see CostlyMap.
	rounds   int
	since    time.Time
	reported bool
}

const (
	// costlyRounds is how many avoidable rounds within a minute make a map costly.
	costlyRounds = 100
	// learningRounds is in how many of each mapstate.ManyRounds rounds a message is searched for keys.
	learningRounds = 2 * mapstate.MaxMisses
)

// usageOf takes a map that is registered.
func (r *Registry) usageOf(fn protocol.TypeName, spec *protocol.StateSpec) *mapUsage {
	of := r.of(fn)
	if usage := of.maps[spec.Name]; usage != nil {
		return usage
	}
	if of.maps == nil {
		of.maps = map[string]*mapUsage{}
	}
	of.maps[spec.Name] = &mapUsage{learner: mapguess.NewLearner(spec.Type)}
	return of.maps[spec.Name]
}

// withGuesses adds the entries that the messages will probably read to those that were wanted.
func (c *Call) withGuesses(m *calledMap, wanted mapstate.View) mapstate.View {
	if !c.reads.MaySpeculate() {
		return wanted
	}
	if !c.reads.asked {
		m.usage.learner.CountCall()
	}
	return c.reads.Guess(&m.source, wanted, m.usage.learner.Keys(c.messages), len(c.messages))
}

// learn looks for the wanted keys in the message that reads, or for a prefetch in the first message.
// If the next guess will serve the later messages too, it lets the batch stay whole.
func (c *Call) learn(w *mapstate.Wanted) {
	r, isField := c.reads, false
	if r.direct || !r.MaySpeculate() {
		return
	}
	for _, read := range w.Reads {
		if r.Round%mapstate.ManyRounds < learningRounds && r.find(read.Map).usage.learner.Learn(c.messages[max(w.Messages, 1)-1], read.Keys) {
			isField = true
		}
	}
	switch {
	case w.Messages == 0:
	case isField && r.Missed(w, len(c.messages)):
	case r.Round > 0 || w.Messages < len(c.messages): // Otherwise a prefetch would take the same round.
		r.avoidable = r.find(w.Reads[0].Map)
	}
}

// CostlyMap counts the round that a call needs, if a prefetch could have saved it. It names a map once,
// when that map has cost many such rounds in a short time.
func (c *Call) CostlyMap(now time.Time) (name string, is bool) {
	m := c.reads.avoidable
	if m == nil || m.usage.reported {
		return "", false
	}
	u := m.usage
	if now.Sub(u.since) > time.Minute {
		u.rounds, u.since = 0, now
	}
	u.rounds++
	u.reported = u.rounds >= costlyRounds
	return m.name, u.reported
}
