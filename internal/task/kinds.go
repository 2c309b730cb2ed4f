package task

import (
	"bytes"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
)

// RowKind is what a row means to the user of an application, by its name in reports. There are more of them than kinds of keys in package
// state: a new thing is stored under a key that the previous release keeps, such as that of a state value.
type RowKind string

// The kinds of rows. RowKinds describes them.
const (
	RowState            RowKind = "state"
	RowExpiry           RowKind = "expiry"
	RowPending          RowKind = "pending"
	RowTimer            RowKind = "timer"
	RowToken            RowKind = "token"
	RowProgress         RowKind = "progress"
	RowIngress          RowKind = "ingress"
	RowOutbox           RowKind = "outbox"
	RowBarrier          RowKind = "barrier"
	RowHTTPRequest      RowKind = "http-request"
	RowHTTPPart         RowKind = "http-request-part"
	RowWebEnded         RowKind = "web-ended"
	RowWebOpen          RowKind = "web-open"
	RowWebAnswer        RowKind = "web-answer"
	RowWebDelayedAnswer RowKind = "web-delayed-answer"
	RowAddressPause     RowKind = "address-pause"
	RowFunctionPause    RowKind = "function-pause"
	RowLetterMark       RowKind = "dead-letter-mark"
	RowSchedule         RowKind = "schedule"
	RowEntry            RowKind = "map-entry"
	RowMapMark          RowKind = "map-mark"
	RowHeldMessage      RowKind = "held-message"
	RowNotice           RowKind = "barrier-notice"
	RowHeldSince        RowKind = "held-since"
	RowQuestion         RowKind = "open-question"
)

// RowDescription says how the rows of a kind are recognized, and what they are to a user.
type RowDescription struct {
	Kind RowKind
	// What names the rows in the plural, and Loss says what follows in an application that gets the states without them. Both are empty if
	// a user who has the states need not be told of the rows.
	What, Loss string

	prefix []byte                  // of the keys
	has    func(value []byte) bool // nil: the prefix is enough
}

// RowKinds is the one list of all that an application stores. Backup, restore, rescale and export count by it, and their tests go through
// it. A row is of the last kind that it fits.
var RowKinds = []RowDescription{
	{Kind: RowState, prefix: []byte{state.KindValue}},
	{Kind: RowExpiry, prefix: []byte{state.KindExpiry}},
	{Kind: RowPending, prefix: []byte{state.KindPending}, What: "waiting messages", Loss: "their functions do not get them"},
	{Kind: RowTimer, prefix: []byte{state.KindTimer}, What: "delayed messages", Loss: "their functions do not get them"},
	{Kind: RowToken, prefix: []byte{state.KindToken}},
	{Kind: RowProgress, prefix: []byte{state.KindProgress}},
	{Kind: RowIngress, prefix: []byte{state.KindIngress}},
	{Kind: RowOutbox, prefix: []byte{state.KindOutbox}, What: "output records for other clusters or sinks", Loss: "they are not delivered"},
	{Kind: RowBarrier, prefix: []byte{state.KindBarrier}},
	{Kind: RowHTTPRequest, prefix: []byte{state.KindOutbox}, has: isHTTPRequest,
		What: "open HTTP requests to services", Loss: "their functions get no answers"},
	{Kind: RowHTTPPart, prefix: []byte{state.KindOutbox}, has: isHTTPPart},
	{Kind: RowWebEnded, prefix: state.NamespacePrefix(state.KindValue, protocol.HTTPNamespace),
		What: "kept answers and Idempotency-Keys of web clients", Loss: "a request that is repeated takes effect again"},
	{Kind: RowWebOpen, prefix: state.NamespacePrefix(state.KindValue, protocol.HTTPNamespace), has: isWebOpen,
		What: "open requests of web clients", Loss: "they get no answers, and a request that is repeated takes effect again"},
	{Kind: RowWebAnswer, prefix: state.NamespacePrefix(state.KindPending, protocol.HTTPNamespace),
		What: "answers on their way to web clients", Loss: "the clients do not get them"},
	{Kind: RowWebDelayedAnswer, prefix: []byte{state.KindTimer}, has: isDelayedAnswer,
		What: "delayed answers to web clients", Loss: "the clients do not get them"},
	{Kind: RowAddressPause, prefix: state.NamespacePrefix(state.KindValue, pauseNamespace), What: "pauses of addresses", Loss: "the addresses are called"},
	{Kind: RowFunctionPause, prefix: state.FunctionPrefix(state.KindValue, functionPauses), What: "pauses of functions", Loss: "the functions are called"},
	{Kind: RowLetterMark, prefix: state.FunctionPrefix(state.KindValue, deadLetters),
		What: "marks of dead letters that were replayed or dropped", Loss: "the letters can be replayed again"},
	{Kind: RowSchedule, prefix: state.FunctionPrefix(state.KindValue, schedules),
		What: "positions of schedules", Loss: "the schedules begin anew, and send no ticks for the times in between"},
	{Kind: RowEntry, prefix: state.NamespacePrefix(state.KindValue, state.EntryNamespace)},
	{Kind: RowMapMark, prefix: state.NamespacePrefix(state.KindValue, state.MarkNamespace)},
	{Kind: RowHeldMessage, prefix: []byte{state.KindTimer}, has: isTimerThat(timers.IsHeldMessage),
		What: "messages that are held behind timers", Loss: "their functions do not get them"},
	{Kind: RowNotice, prefix: []byte{state.KindTimer}, has: isTimerThat(timers.IsNotice)},
	{Kind: RowHeldSince, prefix: state.FunctionPrefix(state.KindExpiry, heldSinceType)},
	{Kind: RowQuestion, prefix: state.NamespacePrefix(state.KindExpiry, askedNamespace)},
}

// KindOf returns the kind of a row, which is empty for a row that state.CheckVersion refuses for its key.
func KindOf(row state.Row) RowKind {
	for i := range slices.Backward(RowKinds) {
		if d := &RowKinds[i]; bytes.HasPrefix(row.Key, d.prefix) && (d.has == nil || d.has(row.Value)) {
			return d.Kind
		}
	}
	return ""
}

// IsReserved reports whether a function is none that anybody can have, because its state values are rows of another kind in RowKinds.
func IsReserved(fn protocol.TypeName) bool {
	return KindOf(state.Row{Key: state.FunctionPrefix(state.KindValue, fn)}) != RowState
}

// httpRequestStart is how a record of the outbox begins that is a request: with its version, without a topic, and with its type as the key.
var httpRequestStart = append([]byte{1, 0, 1, byte(len(httprequest.Type))}, httprequest.Type...)

func isHTTPRequest(value []byte) bool {
	o, err := state.ParseOutbox(value)
	return err == nil && bytes.HasPrefix(o.Payload, httpRequestStart)
}

// isHTTPPart recognizes a further row of a large request, which is a record for the topic +.
func isHTTPPart(value []byte) bool {
	o, err := state.ParseOutbox(value)
	return err == nil && bytes.HasPrefix(o.Payload, []byte{1, 1, '+'})
}

func isWebOpen(value []byte) bool {
	r, err := web.Parse(protocol.Address{}, value)
	return err == nil && r.Status == web.Open
}

func isTimerThat(is func(*state.Timer) bool) func(value []byte) bool {
	return func(value []byte) bool {
		t, err := state.ParseTimer(value)
		return err == nil && is(&t)
	}
}

func isDelayedAnswer(value []byte) bool {
	t, err := state.ParseTimer(value)
	if err != nil {
		return false
	}
	e, err := protocol.ParseEnvelope(t.Envelope)
	return err == nil && web.IsRequest(&e.Target)
}
