package changelog

import (
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Log is what Kafka says of one changelog partition.
type Log struct {
	TopicID    [16]byte  // the topic's own, or state.GenerationID where the cluster tells none
	Generation int       // of the application's topics
	Start, End int64     // the first offset there is; the one that the next record gets
	Began      time.Time // of the first record there is; zero: not known. It is compared where no id is
}

// createdAfter tells by the time of the first record that the log is another one than the position is of. It is asked where no
// ids tell.
func (l Log) createdAfter(p state.Position) bool {
	told := state.HasTopicID(p.TopicID) && state.HasTopicID(l.TopicID)
	return !told && l.Began.After(p.CaughtUpAt)
}

// Stale returns why a store with that position must be wiped and restored from the log's start, empty when replay can
// begin at the position.
func (l Log) Stale(p state.Position) string {
	generation, told := state.GenerationOf(p.TopicID)
	switch {
	case told && generation != l.Generation:
		return fmt.Sprintf("the application was rescaled: the state on disk is of generation %d of its topics, which are at %d now", generation, l.Generation)
	case !state.SameTopic(p.TopicID, l.TopicID):
		return fmt.Sprintf("the changelog was created anew: its topic id is %x, the state on disk is from %x", l.TopicID, p.TopicID)
	case l.createdAfter(p):
		return fmt.Sprintf("the changelog was created anew: its first record is of %s, the state on disk was level with it at %s",
			l.Began.Format(time.RFC3339Nano), p.CaughtUpAt.Format(time.RFC3339Nano))
	case p.Offset < l.Start:
		return fmt.Sprintf("the changelog begins at offset %d, the state on disk ends before %d", l.Start, p.Offset)
	case p.Offset > l.End:
		return fmt.Sprintf("the changelog ends before offset %d, the state on disk goes up to %d", l.End, p.Offset)
	}
	return ""
}

// HasLost reports whether a store with that position has rows that this log had and has no more, as after an unclean leader
// election.
func (l Log) HasLost(p state.Position) bool {
	return !l.IsOther(p) && p.Offset > l.End
}

// IsOther reports whether the log is of another topic than the one that a store with that position was filled from.
func (l Log) IsOther(p state.Position) bool {
	generation, told := state.GenerationOf(p.TopicID)
	return told && generation != l.Generation || !state.SameTopic(p.TopicID, l.TopicID) || l.createdAfter(p)
}
