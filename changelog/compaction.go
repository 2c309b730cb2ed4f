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
	// HidesOffsets reports whether a log that was never compacted has offsets that no fetch returns.
	HidesOffsets(ctx context.Context) (bool, error)
	// Count returns the number of committed records.
	Count(ctx context.Context, topic string, partition int32, to int64) (int64, error)
}

// CheckTail returns ErrOutdated if compaction has left a gap between a copy's position and the last of
// the records, which must include the markers. It must come BEFORE the records are applied. The broker
// is asked only about gaps, which aborted transactions leave too. Retention is the lowest
// delete.retention.ms since the copy last caught up, or 0 if that is not known.
//
// Where the broker hides offsets, each transaction leaves a gap, and Intact cannot explain every one.
// There a recent copy passes any gap, so a copy that was just filled is not wiped again.
func CheckTail(ctx context.Context, b Broker, at state.Position, records []*kgo.Record, retention time.Duration) error {
	from, to := gapsIn(records, at.Offset)
	if at.Filling() || from == to {
		return nil
	}
	if hides, err := b.HidesOffsets(ctx); err != nil || hides && KeepsTombstones(at.CaughtUpAt, retention) {
		return err
	}
	topic, partition := records[0].Topic, records[0].Partition
	if intact, err := b.Intact(ctx, topic, partition, from, to); err != nil || intact {
		return err
	}
	return fmt.Errorf("%w: Kafka has compacted offsets %d to %d of changelog %s partition %d before they were read",
		ErrOutdated, from, to-1, topic, partition)
}

// gapsIn returns the smallest range with all offsets from next on that the records skip.
func gapsIn(records []*kgo.Record, next int64) (from, to int64) {
	for _, r := range records {
		if r.Offset > next {
			if from == to {
				from = next
			}
			to = r.Offset
		}
		next = max(next, r.Offset+1)
	}
	return from, to
}

// KeepsTombstones reports whether much less than the retention of tombstones has passed since a time.
func KeepsTombstones(since time.Time, retention time.Duration) bool {
	return retention > 0 && time.Since(since) < retention/2
}

// CheckFill returns ErrOutdated if a read from the start may have missed a tombstone. Retention is the
// lowest delete.retention.ms since the read began, or 0 if that is not known.
//
// A tombstone outlives its row by the retention, so a much shorter read is safe. After a longer read
// the rows are counted again: if all of them are still there, so were their tombstones.
func CheckFill(ctx context.Context, b Broker, topic string, partition int32, at state.Position, retention time.Duration) error {
	if !at.Filling() || KeepsTombstones(at.Fill.Began, retention) {
		return nil
	}
	rows, err := b.Count(ctx, topic, partition, at.Offset)
	if err != nil || rows == at.Fill.Rows {
		return err
	}
	return fmt.Errorf("%w: Kafka has compacted changelog %s partition %d while it was read; if that happens again, raise the topic's delete.retention.ms",
		ErrOutdated, topic, partition)
}
