package task

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// keyRoom is the room for the key of an address's row besides its last part: the kind, the three strings of the
// address, and the lengths of all strings while they are short. It only spares the growth of the key.
func keyRoom(a *protocol.Address) int {
	const kindAndLengths = 5
	return kindAndLengths + len(a.Type.Namespace) + len(a.Type.Name) + len(a.ID)
}

// rowRoom returns room for the key or the value of a state. Both end with their call or their
// transaction, so limits.inFlight and limits.transactionEffects bound the pieces that they keep alive.
// Messages and timers may wait for long, and must not use it.
func (t *Task) rowRoom(bytes int) []byte {
	const piece = 512
	return t.rowMemory.Take(bytes, piece)[:0]
}

func valueKey(a protocol.Address, name string) []byte {
	return state.AppendValueKey(make([]byte, 0, keyRoom(&a)+len(name)), a, name)
}

func expiryKey(a protocol.Address, name string) []byte {
	return state.AppendExpiryKey(make([]byte, 0, keyRoom(&a)+len(name)), a, name)
}

func pendingKey(a protocol.Address, seq uint64) []byte {
	const seqBytes = 8
	return state.AppendPendingKey(make([]byte, 0, keyRoom(&a)+seqBytes), a, seq)
}

func pendingRow(target protocol.Address, invocation []byte, origin *Origin, arrivedMillis int64) []byte {
	const versionAndTime = 9
	row := make([]byte, 0, versionAndTime+protocol.SizeEnvelope(target, len(invocation)+origin.size(target.Type)))
	row = state.AppendPending(row, state.Pending{Arrived: time.UnixMilli(arrivedMillis)})
	return origin.append(protocol.AppendEnvelope(row, protocol.Envelope{Target: target, Invocation: invocation}), target.Type)
}
