package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Hanging is a transaction that is open on a partition though its coordinator has ended it, so that read_committed readers of the
// partition wait for good. Kafka from 4.3 on leaves that behind on a partition that had no leader when the transaction ended.
type Hanging struct {
	Topic     string
	Partition int32
	From      int64 // its first offset
	Producer  int64 // its id
	Epoch     int16 // the producer's

	coordinatorEpoch int32
}

// Hanging finds such transactions on partitions of a topic. Where the brokers do not tell, it is ErrHidden.
func (c *Client) Hanging(ctx context.Context, topic string, partitions []int32) ([]Hanging, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	open, err := c.openOn(ctx, topic, partitions)
	if err != nil || len(open) == 0 {
		return nil, err
	}
	known, err := c.known(ctx, open)
	if err != nil {
		return nil, err
	}
	still, err := c.openOn(ctx, topic, partitions) // one that has ended since it was seen is none
	return slices.DeleteFunc(open, func(h Hanging) bool { return slices.Contains(known, h) || !slices.Contains(still, h) }), err
}

func (c *Client) openOn(ctx context.Context, topic string, partitions []int32) (open []Hanging, err error) {
	producers, err := c.producers(ctx, partitions, topic)
	for _, p := range producers {
		if isOpen(p) {
			open = append(open, Hanging{p.Topic, p.Partition, p.CurrentTxnStartOffset, p.ProducerID, p.ProducerEpoch, max(p.CoordinatorEpoch, 0)})
		}
	}
	return open, err
}

func filterOf(open []Hanging) (filter idFilter) {
	for _, h := range open {
		filter.producers = append(filter.producers, h.Producer)
	}
	return filter
}

// known are those of the open transactions whose coordinator is going to end them.
func (c *Client) known(ctx context.Context, open []Hanging) (known []Hanging, err error) {
	listed, err := c.listComplete(ctx, filterOf(open)) // what an incomplete list lacks may well have a coordinator
	if err != nil || len(listed) == 0 {
		return nil, err
	}
	described, err := c.admin.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	if err != nil {
		return nil, fmt.Errorf("describe the transactions of %v: %w", listed.TransactionalIDs(), err)
	}
	for _, t := range described.Sorted() {
		if t.Err != nil && !errors.Is(t.Err, kerr.TransactionalIDNotFound) {
			return nil, fmt.Errorf("describe the transaction of %s: %w", t.TxnID, t.Err)
		}
		for _, h := range open {
			if t.ProducerID == h.Producer && t.Topics.Lookup(h.Topic, h.Partition) {
				known = append(known, h)
			}
		}
	}
	return known, nil
}

// WithoutMarker returns a transaction on a topic that its coordinator calls ended, or nil. Unlike Hanging, it takes no transaction for ended whose id
// this user may not see.
func (c *Client) WithoutMarker(ctx context.Context, topic string) (*Hanging, error) {
	if support, err := c.TransactionSupport(ctx); err != nil || !support.Described {
		return nil, err
	}
	logs, err := c.Logs(ctx, topic)
	if err != nil {
		return nil, err
	}
	open := c.OpenNow(ctx, logs)
	if len(open.Transactions) == 0 {
		return nil, open.Err()
	}
	listed, err := c.listIDs(ctx, filterOf(open.Transactions))
	still := c.OpenNow(ctx, logs) // AFTER the list: what is open before and after it cannot have ended in the ordinary way
	for _, t := range listed {
		for _, h := range open.Of(t.ProducerID) {
			if hasEnded(t.State) && slices.Contains(still.Transactions, h) {
				return &h, nil
			}
		}
	}
	return nil, errors.Join(err, open.Err(), still.Err())
}

// ErrNoMarkers says that the brokers do not let this user write transaction markers.
var ErrNoMarkers = errors.New("markers may not be written")

// EndHanging writes the marker that Kafka has forgotten. It takes the right Alter on the cluster.
func (c *Client) EndHanging(ctx context.Context, h Hanging, commit bool) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	if support, err := c.TransactionSupport(ctx); err == nil && !support.takesMarkers {
		return ErrNoMarkers
	}
	on := kadm.TopicsSet{}
	on.Add(h.Topic, h.Partition)
	answer, err := c.admin.WriteTxnMarkers(ctx, kadm.TxnMarkers{
		ProducerID: h.Producer, ProducerEpoch: h.Epoch, CoordinatorEpoch: h.coordinatorEpoch, Commit: commit, Topics: on,
	})
	answer.EachPartition(func(p kadm.TxnMarkersPartitionResponse) { err = errors.Join(err, p.Err) })
	if isDenied(err) {
		err = fmt.Errorf("%w: %w", ErrNoMarkers, err)
	}
	if err != nil {
		return fmt.Errorf("end the transaction of producer %d on %s partition %d: %w", h.Producer, h.Topic, h.Partition, err)
	}
	return nil
}
