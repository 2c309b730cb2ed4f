package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Writer is a producer that has written to partitions.
type Writer struct {
	Producer int64
	ID       string // its transactional id; empty: it has none, or no coordinator has told it
	Open     bool   // its transaction there has not ended
}

// Candidates returns transactional ids that writers may have. It is called only if ListTransactions leaves a writer without an id.
type Candidates func(context.Context) ([]string, error)

// Writers are the producers that have written to partitions, which each of the topics has.
func (c *Client) Writers(ctx context.Context, candidates Candidates, partitions []int32, topics ...string) ([]Writer, error) {
	producers, err := c.producers(ctx, partitions, topics...)
	if err != nil {
		return nil, err
	}
	return c.identify(ctx, candidates, producers)
}

// OpenTransactions are the producers that have a transaction open on partitions of a topic. Where the brokers do not
// tell, the first answer is ErrHidden, and later ones are empty.
func (c *Client) OpenTransactions(ctx context.Context, candidates Candidates, topic string, partitions []int32) (open []Writer, err error) {
	if c.blind.Load() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	producers, err := c.producers(ctx, partitions, topic)
	if err == nil {
		open, err = c.identify(ctx, candidates, slices.DeleteFunc(producers, func(p kadm.DescribedProducer) bool { return !isOpen(p) }))
	}
	if errors.Is(err, ErrHidden) && !c.blind.CompareAndSwap(false, true) {
		return nil, nil
	}
	return open, err
}

func isOpen(p kadm.DescribedProducer) bool { return p.CurrentTxnStartOffset >= 0 }

// producers asks the leaders of partitions who has written to them. A partition that has no leader at the moment is an error,
// because it would look like one to which nobody has written.
func (c *Client) producers(ctx context.Context, partitions []int32, topics ...string) ([]kadm.DescribedProducer, error) {
	asked := kadm.TopicsSet{}
	for _, topic := range topics {
		asked.Add(topic, partitions...)
	}
	described, err := c.admin.DescribeProducers(ctx, asked)
	if err != nil {
		return nil, c.hidden(ctx, fmt.Errorf("describe the producers of %v: %w", topics, err))
	}
	for _, p := range described.SortedPartitions() {
		if kerr.IsRetriable(p.Err) {
			return nil, fmt.Errorf("describe the producers of %s partition %d: %w", p.Topic, p.Partition, p.Err)
		}
	}
	return described.SortedProducers(), nil
}

// identify finds the transactional ids of producers. ListTransactions comes first, because it also knows an id that has committed
// nothing yet. Its list may be incomplete (see listComplete), so the coordinators of the candidates are asked about the rest.
func (c *Client) identify(ctx context.Context, candidates Candidates, producers []kadm.DescribedProducer) (found []Writer, err error) {
	open := map[int64]bool{}
	for _, p := range producers {
		open[p.ProducerID] = open[p.ProducerID] || isOpen(p)
	}
	if len(open) == 0 {
		return nil, nil
	}
	wanted := slices.Sorted(maps.Keys(open))
	listed, err := c.listIDs(ctx, idFilter{producers: wanted})
	if err != nil {
		return nil, c.hidden(ctx, err)
	}
	ids := map[int64]string{}
	listed.Each(func(t kadm.ListedTransaction) { ids[t.ProducerID] = t.TxnID })
	if slices.ContainsFunc(wanted, func(producer int64) bool { return ids[producer] == "" }) {
		more, err := candidates(ctx)
		if err != nil {
			return nil, err
		}
		maps.Copy(ids, c.producersOf(ctx, more))
	}
	for _, producer := range wanted {
		found = append(found, Writer{producer, ids[producer], open[producer]})
	}
	return found, nil
}

// producersOf returns transactional ids by their producers. An id that is not described is left out: a candidate is only a guess, and
// the caller has to wait for a writer without an id in any case.
func (c *Client) producersOf(ctx context.Context, ids []string) map[int64]string {
	found := map[int64]string{}
	if len(ids) == 0 { // kadm would describe all that are listed
		return found
	}
	described, _ := c.admin.DescribeTransactions(ctx, ids...)
	for id, t := range described {
		if t.Err == nil {
			found[t.ProducerID] = id
		}
	}
	return found
}
