package states

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapguess"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// mapUsage is what a worker has seen of how one version of a function reads one of its maps.
type mapUsage struct {
	learner *mapguess.Learner
	pace    *mapguess.Pace // All maps of the function share it.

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
		of.maps, of.pace = map[string]*mapUsage{}, new(mapguess.Pace)
	}
	of.maps[spec.Name] = &mapUsage{learner: mapguess.NewLearner(spec.Type), pace: of.pace}
	return of.maps[spec.Name]
}

// Pace returns the pace of the function, or nil if the call has neither asked for entries nor got
// guesses. Such a call says nothing about the messages that read.
func (b *Batch) Pace() *mapguess.Pace {
	if r := b.Reads; r != nil && len(r.maps) > 0 && (r.asked || r.HasGuessed()) {
		return r.maps[0].usage.pace
	}
	return nil
}

// withGuesses adds the entries that the messages will probably read to those that were wanted.
// A batch beyond the pace gets none. It is not cut in advance, because the function may need no entry
// or have a prefetch.
func (b *Batch) withGuesses(m *calledMap, wanted mapstate.View) mapstate.View {
	if !b.Reads.MaySpeculate() || !b.Reads.HasGuessed() && len(b.Inputs) > m.usage.pace.Messages() {
		return wanted
	}
	if !b.Reads.asked {
		m.usage.learner.CountCall()
	}
	return b.Reads.Guess(&m.source, wanted, m.usage.learner.Keys(b.Inputs), len(b.Inputs))
}

// learn looks for the wanted keys in the message that reads, or for a prefetch in the first message.
// If the next guess will serve the later messages too, the batch keeps as many as the pace allows.
func (b *Batch) learn(w *mapstate.Wanted) {
	r, isField := b.Reads, false
	if r.direct || !r.MaySpeculate() {
		return
	}
	for _, read := range w.Reads {
		if r.Round%mapstate.ManyRounds < learningRounds && r.find(read.Map).usage.learner.Learn(b.Inputs[max(w.Messages, 1)-1], read.Keys) {
			isField = true
		}
	}
	switch {
	case w.Messages == 0:
	case isField && r.Missed(w, min(len(b.Inputs), b.Pace().Messages())):
	case r.Round > 0 || w.Messages < len(b.Inputs): // Otherwise a prefetch would take the same round.
		r.avoidable = r.find(w.Reads[0].Map)
	}
}

// CostlyMap counts the round that a call needs, if a prefetch could have saved it. It names a map once,
// when that map has cost many such rounds in a short time.
func (b *Batch) CostlyMap(now time.Time) (name string, is bool) {
	m := b.Reads.avoidable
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
