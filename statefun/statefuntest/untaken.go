package statefuntest

import (
	"cmp"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
)

// This file gives a workflow back the signals that have expired with its states, as a worker does.

// sweepSignals is for the addresses that get no call. A message that still waits may need their states.
func (h *Harness) sweepSignals() error {
	if h.down || len(h.queue) > 0 || len(h.held) > 0 {
		return nil
	}
	var expired []stateKey
	for key := range h.keepers {
		if h.hasExpiredSignals(key, h.now) {
			expired = append(expired, key)
		}
	}
	slices.SortFunc(expired, func(a, b stateKey) int {
		return cmp.Or(cmp.Compare(a.address.String(), b.address.String()), cmp.Compare(a.name, b.name))
	})
	for _, key := range expired {
		h.returnSignals(key, h.now)
	}
	if len(h.queue) == 0 {
		return nil
	}
	return h.run()
}

func keepsSignals(typename string) bool {
	return typename == workflow.InboxType || typename == workflow.HistoryType
}

func (h *Harness) hasExpiredSignals(key stateKey, at time.Time) bool {
	if !keepsSignals(h.states[key].typename) {
		return false
	}
	_, isLive := h.stored(key, at)
	return !isLive
}

func (h *Harness) returnSignals(key stateKey, at time.Time) {
	if !h.hasExpiredSignals(key, at) {
		return
	}
	self, _ := toWire(key.address) // It has had a call.
	for _, e := range notice.ForExpiry(self, key.name, func(name string) (string, []byte) {
		s := h.states[stateKey{key.address, name}]
		return s.typename, s.value
	}) {
		_, wake, _ := protocol.ParseInvocation(e.Invocation) // ForExpiry has written it.
		h.route(message{caller: &self, target: self, argument: wake, time: at})
	}
	delete(h.states, key)
}
