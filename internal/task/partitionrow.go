package task

import (
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
)

// PartitionRow is a row that belongs to a whole partition, under any of its ids: the pause of a
// function, or the time since which timers have waited. A rescale must give it to every new partition,
// because the addresses of the old one may go to any.
type PartitionRow struct {
	paused    protocol.TypeName
	heldSince string
}

// ParsePartitionRow reports whether the value or expiry with this name is such a row.
func ParsePartitionRow(a protocol.Address, name string) (r PartitionRow, is bool) {
	if a.Type == heldSinceType {
		return PartitionRow{heldSince: name}, true
	}
	r.paused, is = ParseFunctionPause(a, name)
	return r, is
}

// For returns the row for the partition of an id. By says who has paused the function.
func (r PartitionRow) For(id, by string) state.Row {
	if r.heldSince == "" {
		return FunctionPause(id, r.paused, by)
	}
	return state.Row{Key: rows.ExpiryKey(protocol.Address{Type: heldSinceType, ID: id}, r.heldSince), Value: neverExpires}
}
