package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Place is a place in the log of a partition.
type Place int64

// The places that every log has. AtEnd is behind the last record or marker, of open transactions too.
const (
	AtStart Place = logStart
	AtEnd   Place = logEnd
)

// AtTime is the first record that is not older than a time. Without such a record it is the end.
func AtTime(at time.Time) Place { return Place(max(at.UnixMilli(), 0)) } // negative times mean something else to a broker

// Offsets returns the offset of a place in each of the partitions. It asks each broker for all of them at once.
func (c *Client) Offsets(ctx context.Context, topic string, partitions []int32, at Place) (map[int32]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	listed, err := c.admin.offsets(ctx, query{topics: []string{topic}, partitions: partitions, timestamp: int64(at)})
	if err != nil {
		return nil, fmt.Errorf("list the offsets of %s: %w", topic, err)
	}
	offsets := map[int32]int64{}
	for _, p := range partitions {
		o, err := lookup(listed, topic, p)
		if err != nil {
			return nil, err
		}
		offsets[p] = o.Offset
	}
	return offsets, nil
}

// Ends are the Offsets of AtEnd.
func (c *Client) Ends(ctx context.Context, topic string, partitions []int32) (map[int32]int64, error) {
	return c.Offsets(ctx, topic, partitions, AtEnd)
}

// Start is the first offset of a partition.
func (c *Client) Start(ctx context.Context, topic string, partition int32) (int64, error) {
	o, err := c.offset(ctx, topic, partition, logStart)
	return o.Offset, err
}

// End is the offset behind the last record of a partition.
func (c *Client) End(ctx context.Context, topic string, partition int32) (int64, error) {
	o, err := c.offset(ctx, topic, partition, logEnd)
	return o.Offset, err
}

// Since is the offset of a partition's first record that is not older than a time. Without such a record it is the end.
func (c *Client) Since(ctx context.Context, topic string, partition int32, at time.Time) (int64, error) {
	o, err := c.offset(ctx, topic, partition, int64(AtTime(at)))
	return o.Offset, err
}

// offset lists the offset of one partition.
func (c *Client) offset(ctx context.Context, topic string, partition int32, timestamp int64) (kadm.ListedOffset, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	listed, err := c.admin.offsets(ctx, query{topics: []string{topic}, partitions: []int32{partition}, timestamp: timestamp})
	if err != nil {
		return kadm.ListedOffset{}, fmt.Errorf("list the offsets of %s: %w", topic, err)
	}
	return lookup(listed, topic, partition)
}

func lookup(listed kadm.ListedOffsets, topic string, partition int32) (kadm.ListedOffset, error) {
	o, is := listed.Lookup(topic, partition)
	if !is || o.Err != nil {
		return o, fmt.Errorf("list the offset of %s partition %d: %w", topic, partition, orMissing(o.Err))
	}
	return o, nil
}

// orMissing is the error of a partition in an answer, and one for a partition that the answer lacks.
func orMissing(err error) error {
	if err == nil {
		return kerr.UnknownTopicOrPartition
	}
	return err
}

// Bounds tell where the logs of a topic's partitions begin and end.
type Bounds struct {
	Topic        string
	starts, ends kadm.ListedOffsets
	firsts       kadm.ListedOffsets // records that there are, with their times; nil: not asked for
}

// Bounds are the first offset of each partition of a topic and the one behind its last.
func (c *Client) Bounds(ctx context.Context, topic string) (Bounds, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	starts, err := c.admin.ListStartOffsets(ctx, topic)
	if err != nil {
		return Bounds{}, fmt.Errorf("list the start offsets of %s: %w", topic, err)
	}
	ends, err := c.admin.ListEndOffsets(ctx, topic)
	if err != nil {
		return Bounds{}, fmt.Errorf("list the end offsets of %s: %w", topic, err)
	}
	return Bounds{Topic: topic, starts: starts, ends: ends}, nil
}

// WithTimes adds the times of the first records, for Began.
func (c *Client) WithTimes(ctx context.Context, b Bounds) (Bounds, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var err error
	if b.firsts, err = c.admin.ListOffsetsAfterMilli(ctx, 0, b.Topic); err != nil {
		return b, fmt.Errorf("list the times of the first records of %s: %w", b.Topic, err)
	}
	return b, nil
}

// Of are the bounds of one partition.
func (b Bounds) Of(partition int32) (first, end int64, err error) {
	start, err := lookup(b.starts, b.Topic, partition)
	if err != nil {
		return 0, 0, err
	}
	last, err := lookup(b.ends, b.Topic, partition)
	return start.Offset, last.Offset, err
}

// Began is the time of a partition's first record, zero when it is not known.
func (b Bounds) Began(partition int32) time.Time {
	first, is := b.firsts.Lookup(b.Topic, partition)
	if !is || first.Err != nil || first.Timestamp <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(first.Timestamp)
}
