package statefuntest

import (
	"maps"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file marks the stored states that may have been renamed, as a worker does (package statenames).

// noteNames takes an answer that asks for states, BEFORE these are registered.
func (h *Harness) noteNames(function statefun.TypeName, answer *protocol.Answer) {
	if w := h.watcher; w != nil && len(answer.Names) > 0 {
		w.names[function], _ = w.names[function].WithAnswer(answer, slices.Collect(maps.Keys(h.specs[function])))
	}
}

func (h *Harness) withMarks(states []protocol.StateValue, a statefun.Address, at time.Time) []protocol.StateValue {
	if h.watcher == nil || len(h.watcher.names[a.Type]) < 2 {
		return states
	}
	for _, one := range h.watcher.names[a.Type].Rivalries() {
		if s, present := h.stored(stateKey{a, one.State}, at); !present || s.entries != nil && s.entries.Len() == 0 {
			continue
		}
		for _, mark := range one.Marks {
			states = append(states, protocol.StateValue{Name: mark})
		}
	}
	return states
}
