package notice

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// ForExpiry gives an address back the signals of a state that expires, because no function learns of
// an expiry. Each looks like a signal from the overflow of an inbox that has the name of the state, so
// the workflow gives it up. The function stored returns an empty type for a state that is deleted.
//
// A signal can wait both for a start and for a retry. It is given back with the last of the two states.
func ForExpiry(at protocol.Address, name string, stored func(name string) (typename string, value []byte)) (notices []protocol.Envelope) {
	var other string
	switch name {
	case workflow.EarlyState:
		other = workflow.HistoryState
	case workflow.HistoryState:
		other = workflow.EarlyState
	default:
		return nil
	}
	isKept := map[string]bool{}
	for _, signal := range signalsIn(stored(other)) {
		isKept[string(signal)] = true
	}
	for _, signal := range signalsIn(stored(name)) {
		if !isKept[string(signal)] && !bytes.HasPrefix(signal, []byte(`{"type":"`+workflow.CancelType+`"`)) {
			wake := protocol.AppendTypedValue(nil, workflow.WakeType, fmt.Appendf(nil, `{"inbox":%q,"signal":%s}`, name, []byte(signal)))
			notices = append(notices, protocol.Envelope{Target: at, Invocation: protocol.AppendInvocation(nil, &at, wake)})
		}
	}
	return notices
}

func signalsIn(typename string, value []byte) []json.RawMessage {
	var kept struct{ Signals, Unread []json.RawMessage }
	if typename != workflow.InboxType && typename != workflow.HistoryType || json.Unmarshal(value, &kept) != nil {
		return nil
	}
	return append(kept.Signals, kept.Unread...)
}
