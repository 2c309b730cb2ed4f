package changelog

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Origin returns the row with which a command begins each partition of a changelog that takes the place of a lost one. Workers know by it that
// somebody has asked for the new state. Nothing replaces the row, so it stays the first one through compaction.
func Origin(command string, now time.Time) state.Row {
	return state.Row{Key: state.OriginKey(), Value: state.AppendBarrier(nil, state.Barrier{Owner: command, Transaction: command, Time: now})}
}

// LacksStart reports whether a partition that was read from its changelog lacks rows which its first owner wrote, and which nothing deletes.
// Start is the first offset of the log, and committed says that the group has offsets of work in the partition.
//
// A start above 0 proves no loss by itself, because some brokers move it when they compact, and it stays after a loss was accepted.
func LacksStart(store *state.Store, partition int32, mailbox string, start int64, committed bool) (lacks bool, err error) {
	has := func(key []byte) bool {
		row, fault := store.Get(partition, key)
		if fault != nil {
			err = fault
		}
		return row != nil
	}
	switch {
	case start == 0 && !committed, has(state.OriginKey()):
		return false, err
	case !has(state.ProgressKey(mailbox, partition)):
		return true, err
	case start == 0 || err != nil:
		return false, err
	}
	// A topic's progress row is written again and again, and its ingress row only once.
	read, begun := false, false
	err = store.Scan(partition, []byte{state.KindIngress}, []byte{state.KindIngress + 1}, 1, func(_, _ []byte) error {
		begun = true
		return nil
	})
	if err != nil || begun {
		return false, err
	}
	err = store.Scan(partition, []byte{state.KindProgress}, []byte{state.KindProgress + 1}, 0, func(key, _ []byte) error {
		topic, _, err := state.ParseProgressKey(key)
		read = read || topic != mailbox
		return err
	})
	return read, err
}
