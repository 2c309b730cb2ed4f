package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Blocking is an open transaction that keeps what comes after it in a partition from read_committed readers.
type Blocking struct {
	From     int64     // offset at which these readers stand
	Producer int64     // its id; -1: the brokers do not tell
	ID       string    // transactional id; empty: the brokers do not tell it to this user, or no coordinator knows it
	Began    time.Time // zero: not known
	Until    time.Time // after which Kafka aborts it; zero: not known
	Wrote    time.Time // timestamp of the producer's last record in the partition; zero: not known
}

// Blocking finds the transactions that readers of a topic wait for, by partition. For the partitions alone it needs the right Describe on
// the topic, which every reader has. Whose they are is left out where the brokers do not tell.
func (c *Client) Blocking(ctx context.Context, topic string, partitions []int32) (map[int32]Blocking, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	stable, err := c.admin.ListCommittedOffsets(ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("list the last stable offsets of %s: %w", topic, err)
	}
	ends, err := c.Ends(ctx, topic, partitions) // AFTER the others, which only grow
	if err != nil {
		return nil, err
	}
	found := map[int32]Blocking{}
	for _, p := range partitions {
		if o, err := lookup(stable, topic, p); err == nil && o.Offset < ends[p] {
			found[p] = Blocking{From: o.Offset, Producer: -1}
		}
	}
	if len(found) > 0 {
		c.nameProducers(ctx, topic, found)
	}
	return found, nil
}

// nameProducers adds whose transactions they are. An error is no reason to hide that there are some.
func (c *Client) nameProducers(ctx context.Context, topic string, found map[int32]Blocking) {
	asked, open := kadm.TopicsSet{}, map[int64][]int32{} // partitions by producer
	for p := range found {
		asked.Add(topic, p)
	}
	described, _ := c.admin.DescribeProducers(ctx, asked)
	described.EachProducer(func(p kadm.DescribedProducer) {
		if b := found[p.Partition]; isOpen(p) && p.CurrentTxnStartOffset <= b.From {
			b.Producer, b.Wrote = p.ProducerID, time.UnixMilli(p.LastTimestamp)
			found[p.Partition] = b
			open[p.ProducerID] = append(open[p.ProducerID], p.Partition)
		}
	})
	if len(open) == 0 {
		return
	}
	listed, _ := c.listIDs(ctx, idFilter{producers: slices.Collect(maps.Keys(open))})
	for _, t := range listed.Sorted() {
		began, timeout := c.begun(ctx, t.TxnID)
		for _, p := range open[t.ProducerID] {
			b := found[p]
			b.ID = t.TxnID
			if !began.IsZero() {
				b.Began, b.Until = began, began.Add(timeout)
			}
			found[p] = b
		}
	}
}

// begun is when the transaction of a transactional id began, and its time-out. The time is zero if it is not known, or has ended.
func (c *Client) begun(ctx context.Context, id string) (at time.Time, timeout time.Duration) {
	described, _ := c.admin.DescribeTransactions(ctx, id)
	if t, is := described[id]; is && t.Err == nil && t.StartTimestamp > 0 && !hasEnded(t.State) {
		return time.UnixMilli(t.StartTimestamp), time.Duration(t.TimeoutMillis) * time.Millisecond
	}
	return at, 0
}
