package changelog

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Origin returns the row with which a command begins each partition of a changelog that takes the place of a lost one. Workers know by it that
// somebody has asked for the new state. Nothing replaces the row, so it stays the first one through compaction.
func Origin(command string, now time.Time) state.Row {
	return state.Row{Key: state.OriginKey(), Value: state.AppendBarrier(nil, state.Barrier{Owner: command, Transaction: command, Time: now})}
}

// HasStart reports whether a partition has a row that is written once, when its changelog begins: the origin, or that of an ingress topic. An
// application without ingress topics may have neither.
func HasStart(store *state.Store, partition int32) (has bool, err error) {
	origin, err := store.Get(partition, state.OriginKey())
	if err != nil || origin != nil {
		return origin != nil, err
	}
	err = store.Scan(partition, []byte{state.KindIngress}, []byte{state.KindIngress + 1}, 1, func(_, _ []byte) error {
		has = true
		return nil
	})
	return has, err
}

// LacksStart reports whether a partition that was read from its changelog is known to lack the log's first rows. Start is the first offset of the
// log, and read are topics that the partition is known to have read, as by the group's offsets.
//
// A start above 0 proves no loss by itself, because some brokers move it when they compact, and it stays after a loss was accepted.
func LacksStart(store *state.Store, partition int32, mailbox string, start int64, read []string) (bool, error) {
	if start == 0 && len(read) == 0 {
		return false, nil
	}
	if has, err := HasStart(store, partition); has || err != nil {
		return false, err
	}
	begun, hasIngress := false, slices.ContainsFunc(read, func(topic string) bool { return topic != mailbox })
	err := store.Scan(partition, []byte{state.KindProgress}, []byte{state.KindProgress + 1}, 0, func(key, _ []byte) error {
		topic, _, err := state.ParseProgressKey(key)
		begun, hasIngress = begun || topic == mailbox, hasIngress || topic != mailbox
		return err
	})
	return !begun || start > 0 && hasIngress, err
}
