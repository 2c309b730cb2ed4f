package changelog

import (
	"bytes"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Origin returns the row with which a command begins each partition of a changelog that takes the place of a lost one. Workers know by it that
// somebody has asked for the new state. Nothing replaces the row, so it stays the first one through compaction.
func Origin(command string, now time.Time) state.Row {
	return state.Row{Key: state.OriginKey(), Value: state.AppendBarrier(nil, state.Barrier{Owner: command, Transaction: command, Time: now})}
}

// First returns the row that precedes all state in a partition. Kafka deletes a log from its start, so a
// log that has this row has lost nothing. The log's start offset alone would not tell, because some
// brokers move it when they compact, and it stays after a loss was accepted.
func First(now time.Time) state.Row {
	return state.Row{Key: state.FirstKey(), Value: state.AppendBarrier(nil, state.Barrier{Time: now})}
}

// IsFirst reports whether a key is that of First or of Origin.
func IsFirst(key []byte) bool {
	return bytes.Equal(key, state.FirstKey()) || bytes.Equal(key, state.OriginKey())
}

// AtFirstRow is the offset for Start in a partition that has the row of First or of Origin.
const AtFirstRow = -1

// Start returns the row that says at which offset the state begins, for a partition that had state
// before it could get a first row. The value is a barrier's, which released versions can parse.
//
// In a changelog of those versions, the rows of ingress topics stand in for the first row. A start row
// cancels that, so it must follow each of them.
func Start(offset int64, now time.Time) state.Row {
	return state.Row{Key: state.StartKey(), Value: state.AppendBarrier(nil, state.Barrier{Owner: strconv.FormatInt(offset, 10), Time: now})}
}

// Beginning is what the rows of a partition say about the start of its changelog.
type Beginning struct {
	HasFirst bool  // the partition has the row of First or of Origin
	HasStart bool  // the partition has the row of Start
	Offset   int64 // of that row
}

// BeginningOf reads the Beginning of a partition.
func BeginningOf(store *state.Store, partition int32) (b Beginning, err error) {
	from, to := state.KindRange(state.KindBarrier)
	err = store.Scan(partition, from, to, 0, func(key, value []byte) error {
		b.HasFirst = b.HasFirst || IsFirst(key)
		if !bytes.Equal(key, state.StartKey()) {
			return nil
		}
		row, err := state.ParseBarrier(value)
		if err == nil {
			b.HasStart = true
			b.Offset, err = strconv.ParseInt(row.Owner, 10, 64)
		}
		return err
	})
	return b, err
}

// HasStart reports whether the copy in a state folder is known to have the first rows of its changelog.
func HasStart(store *state.Store, partition int32) (bool, error) {
	b, err := BeginningOf(store, partition)
	if err != nil || b.HasFirst || b.HasStart {
		return b.HasFirst || b.Offset != AtFirstRow && !store.Positions()[partition].Filling(), err
	}
	t, err := topicsOf(store, partition)
	return len(t.begun) > 0 && t.lacking() <= 1, err // the mailbox has no ingress row
}

// LacksStart reports whether the copy of a partition lacks the first rows of its changelog. Start is the
// first offset of the log, and read are topics that the partition is known to have read, as by the
// group's offsets. A copy that is no longer filling may have rows that the log has lost since.
func LacksStart(store *state.Store, partition int32, mailbox string, start int64, read []string) (bool, error) {
	if start == 0 && len(read) == 0 {
		return false, nil
	}
	b, err := BeginningOf(store, partition)
	if err != nil || b.HasFirst {
		return false, err
	}
	filling := store.Positions()[partition].Filling()
	if b.HasStart {
		return b.Offset == AtFirstRow || filling && start > b.Offset, nil
	}
	t, err := topicsOf(store, partition)
	if len(t.begun) == 0 && (!t.read[mailbox] || filling && start > 0) {
		return true, err
	}
	for _, topic := range read {
		t.read[topic] = true
	}
	delete(t.read, mailbox)
	return start > 0 && t.lacking() > 0, err
}

// topicRows has the topics of which a partition has an ingress row, and those with a progress row.
type topicRows struct{ begun, read map[string]bool }

func topicsOf(store *state.Store, partition int32) (topicRows, error) {
	t := topicRows{map[string]bool{}, map[string]bool{}}
	topicOf := func(source string) string { return source[strings.LastIndexByte(source, ':')+1:] }
	return t, errors.Join(
		store.Scan(partition, []byte{state.KindIngress}, []byte{state.KindIngress + 1}, 0, func(key, _ []byte) error {
			source, err := state.ParseIngressKey(key)
			t.begun[topicOf(source)] = true
			return err
		}),
		store.Scan(partition, []byte{state.KindProgress}, []byte{state.KindProgress + 1}, 0, func(key, _ []byte) error {
			source, _, err := state.ParseProgressKey(key)
			t.read[topicOf(source)] = true
			return err
		}))
}

// lacking counts the topics that were read and have no ingress row.
func (t topicRows) lacking() (n int) {
	for topic := range t.read {
		if !t.begun[topic] {
			n++
		}
	}
	return n
}
