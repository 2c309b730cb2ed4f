package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

// ErrHidden says that the brokers do not report open transactions, as Kafka does from 3.0 on.
var ErrHidden = errors.New("the brokers do not report open transactions")

// Writer is a transactional id that has written to partitions.
type Writer struct {
	ID   string
	Open bool // its transaction there has not ended
}

// Writers are the transactional ids that have written to partitions, which each of the topics has.
func (c *Client) Writers(ctx context.Context, partitions []int32, topics ...string) ([]Writer, error) {
	return c.writers(ctx, partitions, topics, func(kadm.DescribedProducer) bool { return true })
}

// OpenTransactions are the transactional ids that have a transaction open on partitions of a topic. Where the brokers do not
// tell, the first answer is ErrHidden, and later ones are empty.
func (c *Client) OpenTransactions(ctx context.Context, topic string, partitions []int32) (ids []string, err error) {
	if c.blind.Load() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	writers, err := c.writers(ctx, partitions, []string{topic}, isOpen)
	if errors.Is(err, ErrHidden) && !c.blind.CompareAndSwap(false, true) {
		return nil, nil
	}
	for _, w := range writers {
		ids = append(ids, w.ID)
	}
	return ids, err
}

// Transaction is one of a transactional id.
type Transaction struct {
	ID    string
	Began int64 // by the clock of its coordinator, in milliseconds
}

// Unfinished are the transactions that their coordinators have not ended on all partitions, of the ids that are wanted. Where the
// brokers do not tell, it is ErrHidden.
func (c *Client) Unfinished(ctx context.Context, wanted func(id string) bool) (open []Transaction, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	listed, err := c.admin.ListTransactions(ctx, nil, nil)
	if err != nil {
		return nil, c.hidden(ctx, fmt.Errorf("list the transactions: %w", err))
	}
	var ids []string
	for _, t := range listed.Sorted() {
		if wanted(t.TxnID) && !hasEnded(t.State) {
			ids = append(ids, t.TxnID)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	described, err := c.admin.DescribeTransactions(ctx, ids...)
	if err != nil {
		return nil, fmt.Errorf("ask when transactions began: %w", err)
	}
	for _, t := range described.Sorted() {
		switch {
		case t.Err != nil && !errors.Is(t.Err, kerr.TransactionalIDNotFound):
			return nil, fmt.Errorf("ask when the transaction of %s began: %w", t.TxnID, t.Err)
		case t.Err == nil && !hasEnded(t.State):
			open = append(open, Transaction{t.TxnID, t.StartTimestamp})
		}
	}
	return open, nil
}

// KnowsTransactionalID reports whether anybody has used a transactional id lately. Where the brokers do not tell, it may be.
func (c *Client) KnowsTransactionalID(ctx context.Context, id string) (bool, error) {
	described, err := c.admin.DescribeTransactions(ctx, id)
	if err == nil {
		err = described[id].Err
	}
	if errors.Is(err, kerr.TransactionalIDNotFound) {
		return false, nil
	}
	if err != nil {
		err = c.hidden(ctx, fmt.Errorf("ask for the transactional id %s: %w", id, err))
		if errors.Is(err, ErrHidden) {
			return true, nil
		}
	}
	return err == nil, err
}

// hasEnded tells whether a state, as coordinators call it, is one without a transaction.
func hasEnded(state string) bool {
	switch state {
	case "Empty", "CompleteCommit", "CompleteAbort", "Dead":
		return true
	}
	return false
}

func isOpen(p kadm.DescribedProducer) bool { return p.CurrentTxnStartOffset >= 0 }

// fenceAgain is the pause before the brokers are asked again whether they have aborted a transaction.
const fenceAgain = 10 * time.Millisecond

// Fence takes a transactional id away from whoever has it. Its open transaction is aborted when Fence returns.
func (c *Client) Fence(ctx context.Context, id string, timeout time.Duration) error {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.TransactionalID, r.TransactionTimeoutMillis = &id, int32(timeout.Milliseconds())
	for {
		answer, err := r.RequestWith(ctx, c.Requests)
		if err == nil {
			err = kerr.ErrorForCode(answer.ErrorCode)
		}
		if err == nil {
			return nil
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) && !errors.Is(err, kerr.CoordinatorLoadInProgress) {
			return fmt.Errorf("fence %s: %w", id, err)
		}
		select {
		case <-time.After(fenceAgain):
		case <-ctx.Done():
			return fmt.Errorf("fence %s: %w", id, ctx.Err())
		}
	}
}

// writers finds transactional ids by their producer ids, because one that has committed nothing yet is in no metadata, only
// in the log.
func (c *Client) writers(ctx context.Context, partitions []int32, topics []string, wanted func(kadm.DescribedProducer) bool) (found []Writer, err error) {
	asked := kadm.TopicsSet{}
	for _, topic := range topics {
		asked.Add(topic, partitions...)
	}
	described, err := c.admin.DescribeProducers(ctx, asked)
	if err != nil {
		return nil, c.hidden(ctx, fmt.Errorf("describe the producers of %v: %w", topics, err))
	}
	open := map[int64]bool{} // by producer id
	described.EachProducer(func(p kadm.DescribedProducer) {
		if wanted(p) {
			open[p.ProducerID] = open[p.ProducerID] || isOpen(p)
		}
	})
	if len(open) == 0 {
		return nil, nil
	}
	listed, err := c.admin.ListTransactions(ctx, slices.Collect(maps.Keys(open)), nil)
	if err != nil {
		return nil, c.hidden(ctx, fmt.Errorf("list the transactions on %v: %w", topics, err))
	}
	for _, t := range listed.Sorted() {
		found = append(found, Writer{t.TxnID, open[t.ProducerID]})
	}
	return found, nil
}

// hidden is the error of a question about transactions, or ErrHidden where the brokers lack the request.
func (c *Client) hidden(ctx context.Context, err error) error {
	if hidden, asked := topics.HidesWriters(ctx, c.Requests); asked == nil && hidden {
		return ErrHidden
	}
	return err
}
