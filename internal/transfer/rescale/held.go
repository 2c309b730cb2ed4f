package rescale

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/timers"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// holdUnread makes held messages of the unread ones, if the application goes by time. As pending rows
// they would come before all records and timers, however late they are. By arrival it does so
// only behind a held message of the same sender, which they must not overtake.
func (c *Config) holdUnread(store *state.Store, partitions int32) error {
	byTime := c.Module != nil && c.Module.Application.BacklogOrder == module.BacklogOrderTime
	for p := range partitions {
		at, _, err := store.Position(p)
		if err != nil {
			return err
		}
		h := holding{byTime: byTime, batch: batch{store: store, Change: state.Change{Partition: p, Position: at}}}
		from, to := state.PrefixRange([]byte{state.KindPending})
		if err := cmp.Or(store.Scan(p, from, to, 0, h.hold), h.end()); err != nil {
			return err
		}
	}
	return nil
}

// holding goes through the pending rows of a partition, in which those of an address lie together.
type holding struct {
	batch
	byTime  bool
	address []byte
	last    map[timers.Sender]int64 // the date of each sender's last held message for that address
}

func (h *holding) hold(key, value []byte) error {
	to, seq, err := state.ParsePendingKey(key)
	if err != nil || seq < unreadSeq || web.IsRequest(&to) {
		return err
	}
	row, err := state.ParsePending(value)
	if err != nil {
		return err
	}
	e, err := protocol.ParseEnvelope(row.Envelope)
	if err != nil {
		return err
	}
	if prefix := state.PendingPrefix(to); !bytes.Equal(prefix, h.address) {
		h.address, h.last = prefix, map[timers.Sender]int64{}
	}
	sender := task.HeldSenderOf(&e)
	tokenKey := state.TokenKey(to.ID, string(sender))
	if _, known := h.last[sender]; !known {
		if h.last[sender], err = h.dateOfToken(tokenKey); err != nil {
			return err
		}
	}
	if !h.byTime && h.last[sender] == 0 {
		return nil
	}
	date := max(row.Arrived.UnixMilli(), h.last[sender]) // A sender's messages keep their order.
	h.last[sender] = date
	timer := state.AppendTimer(nil, state.Timer{Sender: to.ID, Token: string(sender), Envelope: row.Envelope})
	return cmp.Or(
		h.add(h.Partition, state.Row{Key: slices.Clone(key)}),
		h.add(h.Partition, state.Row{Key: state.TimerKey(date, seq), Value: timer}),
		h.add(h.Partition, state.Row{Key: tokenKey, Value: state.AppendToken(nil, state.Token{FireAtMs: date, Seq: seq})}),
	)
}

// dateOfToken returns the date of the last message that a worker has held, or 0.
func (h *holding) dateOfToken(key []byte) (int64, error) {
	value, err := h.store.Get(h.Partition, key)
	if value == nil {
		return 0, err
	}
	token, err := state.ParseToken(value)
	return token.FireAtMs, err
}
