// Package lookback reads recorded calls: which there were, where some are missing, and which states an address had at a time.
//
// There is no index. A request reads the pages of the partitions that it is about, until it has its answer or its time is over, and keeps a
// bounded part of them in memory. The package reaches Kafka through Topic alone.
//
//	lookback.go   what it needs of Kafka
//	partition.go  the pages of one partition, forwards and backwards
//	gap.go        what is missing between two pages
//	list.go       calls of all partitions, the newest first; cursor.go: where such a list goes on
//	state.go      the states at a time
//	clock.go      where a time lies among pages whose clocks differ
package lookback

import (
	"context"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
)

// Topic is the topic of recorded calls. Its slices have one element for each partition of the application.
type Topic interface {
	// Stamps are those of the transactions that have changed the partitions last, as the group's offsets name them.
	Stamps(ctx context.Context) ([]recording.Stamp, error)
	// Bounds are the first offsets, and those behind the last records, of open transactions too.
	Bounds(ctx context.Context) (first, end []int64, err error)
	// Since are the offsets of the first records that are not older than a time; the ends where there is none.
	Since(ctx context.Context, at time.Time) ([]int64, error)
	// Read returns committed records from an offset on, of about as many bytes. It does not wait.
	Read(ctx context.Context, partition int32, offset int64, bytes int) (Part, error)
}

// Part is a part of a partition.
type Part struct {
	Records []Record
	// Next is the offset behind it. It is the one that was asked for if an open transaction keeps the reader from going on.
	Next int64
	// First is the offset at which the partition begins by now.
	First int64
}

// Record is one record of the topic. Its value keeps nothing else in memory.
type Record struct {
	Offset int64
	Time   time.Time
	Value  []byte
}

// patience is how long a request waits for transactions that were open when it began. They have to end before it can tell that it has seen
// everything, and they do within milliseconds unless their worker has died.
const patience = 2 * time.Second

// snapshot is the topic as it was when a request began.
type snapshot struct {
	topic      Topic
	stamps     []recording.Stamp
	again      []recording.Stamp // the stamps as soon as the ends were known: much later they might name a run that has come back since
	first, end []int64
	waited     time.Duration
}

// look asks for the stamps before the ends, so every transaction that a stamp names has its pages below the end.
func look(ctx context.Context, topic Topic) (s *snapshot, err error) {
	s = &snapshot{topic: topic}
	if s.stamps, err = topic.Stamps(ctx); err != nil {
		return nil, err
	}
	if s.first, s.end, err = topic.Bounds(ctx); err != nil {
		return nil, err
	}
	s.again, err = topic.Stamps(ctx)
	return s, err
}

// behind returns the stamp of what has happened behind the last page of a partition, and whether that was recorded. The page may be younger
// than the snapshot's stamp, and begin a run.
func (s *snapshot) behind(partition int32, last *recording.Page) (stamp recording.Stamp, recorded bool) {
	stamp = s.stamps[partition]
	if last.Continues(stamp) || stamp.Transaction != "" && stamp == last.Before {
		return stamp, true
	}
	return stamp, last.Continues(s.again[partition])
}

// wait lets an open transaction have a moment, and reports false if the request has waited enough.
func (s *snapshot) wait(ctx context.Context) (bool, error) {
	const moment = 10 * time.Millisecond
	if s.waited >= patience {
		return false, nil
	}
	s.waited += moment
	if !backoff.Sleep(ctx, moment) {
		return false, ctx.Err()
	}
	return true, nil
}
