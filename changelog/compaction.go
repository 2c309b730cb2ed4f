package changelog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// ErrOutdated means that a copy may have rows whose tombstones Kafka has removed. The partition must
// be wiped and read from the start of its changelog.
var ErrOutdated = errors.New("the copy may have missed deletions")

// Broker answers questions about the offsets of a partition. From belongs to a range, and to does not.
type Broker interface {
	// Intact reports whether each offset still has its record, be it committed, aborted or a marker.
	Intact(ctx context.Context, topic string, partition int32, from, to int64) (bool, error)
	// Count returns the number of committed records.
	Count(ctx context.Context, topic string, partition int32, to int64) (int64, error)
}

// CheckTail returns ErrOutdated if compaction has left a gap between a copy's position and the last of
// the records, which must include the markers. It must come BEFORE the records are applied. The broker
// is asked only about gaps, which aborted transactions leave too.
func CheckTail(ctx context.Context, b Broker, at state.Position, records []*kgo.Record) error {
	if at.Filling() {
		return nil
	}
	next := at.Offset
	for _, r := range records {
		if r.Offset > next {
			intact, err := b.Intact(ctx, r.Topic, r.Partition, next, r.Offset)
			if err != nil {
				return err
			}
			if !intact {
				return fmt.Errorf("%w: Kafka has compacted offsets %d to %d of changelog %s partition %d before they were read",
					ErrOutdated, next, r.Offset-1, r.Topic, r.Partition)
			}
		}
		next = max(next, r.Offset+1)
	}
	return nil
}

// CheckFill returns ErrOutdated if a read from the start may have missed a tombstone. Retention is the
// lowest delete.retention.ms since the read began, or 0 if that is not known.
//
// A tombstone outlives its row by the retention, so a much shorter read is safe. After a longer read
// the rows are counted again: if all of them are still there, so were their tombstones.
func CheckFill(ctx context.Context, b Broker, topic string, partition int32, at state.Position, retention time.Duration) error {
	if !at.Filling() || retention > 0 && time.Since(at.Fill.Began) < retention/2 {
		return nil
	}
	rows, err := b.Count(ctx, topic, partition, at.Offset)
	if err != nil || rows == at.Fill.Rows {
		return err
	}
	return fmt.Errorf("%w: Kafka has compacted changelog %s partition %d while it was read; if that happens again, raise the topic's delete.retention.ms",
		ErrOutdated, topic, partition)
}
