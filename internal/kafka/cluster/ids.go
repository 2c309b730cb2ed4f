package cluster

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
)

// This file lists transactional ids. The brokers filter each list, because other applications can
// have very many ids: a Flink job takes new ones for each checkpoint.

// TransactionsTopic holds the state of transactional ids. Its leaders are their coordinators.
const TransactionsTopic = "__transaction_state"

// idFilter says which transactional ids are listed. An empty field filters nothing.
type idFilter struct {
	producers []int64
	states    []string
	prefix    string // brokers without TransactionSupport.filtersIDs ignore it
}

func (f idFilter) request() kmsg.Request {
	r := kmsg.NewPtrListTransactionsRequest()
	r.ProducerIDFilters, r.StateFilters = f.producers, f.states
	if f.prefix != "" {
		r.TransactionalIDPattern = new("^" + regexp.QuoteMeta(f.prefix) + ".*")
	}
	return r
}

// isSatisfied reports whether a list has the ids of all wanted producers, so that no further
// coordinator can add one.
func (f idFilter) isSatisfied(listed kadm.ListedTransactions) bool {
	found := map[int64]bool{}
	for _, t := range listed {
		found[t.ProducerID] = true
	}
	return len(f.producers) > 0 && !slices.ContainsFunc(f.producers, func(producer int64) bool { return !found[producer] })
}

// TransactionalIDs lists the transactional ids that begin with a prefix. Brokers that cannot filter
// by name are asked for the ids whose producers have written to a topic instead. With an error, the
// list has the ids of the coordinators that have answered.
func (c *Client) TransactionalIDs(ctx context.Context, prefix, topic string) ([]string, error) {
	support, err := c.TransactionSupport(ctx)
	if err != nil {
		return nil, err
	}
	filter := idFilter{prefix: prefix}
	if !support.filtersIDs {
		described, err := c.admin.DescribeProducers(ctx, kadm.TopicsSet{topic: nil})
		described.EachProducer(func(p kadm.DescribedProducer) { filter.producers = append(filter.producers, p.ProducerID) })
		if len(filter.producers) == 0 {
			return nil, err
		}
	}
	listed, err := c.listIDs(ctx, filter)
	if isDenied(err) {
		err = nil
	}
	return listed.TransactionalIDs(), err
}

// listComplete returns a list from which no id is missing. Where that is not certain, it is ErrHidden.
//
// A Redpanda broker that lacks a replica of one partition of the coordinators' topic lists nothing,
// and reports no error. The other brokers may list their part, so no list of Redpanda is believed.
// Nor is any cluster believed that has never listed an id: those who ask have seen a transaction,
// and workers have ids themselves.
func (c *Client) listComplete(ctx context.Context, filter idFilter) (kadm.ListedTransactions, error) {
	metadata, err := c.admin.BrokerMetadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's metadata: %w", err)
	}
	if kafka.IsRedpanda(metadata.Cluster) {
		return nil, ErrHidden
	}
	listed, err := c.listIDs(ctx, filter)
	if err == nil && !c.lists.Load() {
		_, err = c.listIDs(ctx, idFilter{})
	}
	if err != nil {
		return nil, c.hidden(ctx, err)
	}
	if !c.lists.Load() {
		return nil, ErrHidden
	}
	return listed, nil
}

// listIDs asks the coordinators, and asks again for a moment if one is still loading. With an error,
// the list has the ids of the coordinators that have answered.
func (c *Client) listIDs(ctx context.Context, filter idFilter) (kadm.ListedTransactions, error) {
	for began := time.Now(); ; {
		listed, err := c.listIDsOnce(ctx, filter)
		if !kafka.Unreachable(err) || dial.TimedOut(err) || time.Since(began) > clientPatience || !backoff.Sleep(ctx, longestListPause) {
			return listed, err
		}
	}
}

func (c *Client) listIDsOnce(ctx context.Context, filter idFilter) (listed kadm.ListedTransactions, incomplete error) {
	coordinators, err := c.coordinators(ctx)
	if err != nil {
		return nil, err
	}
	requests := map[int32]kmsg.Request{}
	for _, broker := range coordinators {
		requests[broker] = filter.request()
	}
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	listed = kadm.ListedTransactions{}
	askEach(ctx, c.Requests, requests, func(broker int32, response kmsg.Response, err error) time.Duration {
		if err == nil {
			answer := response.(*kmsg.ListTransactionsResponse)
			err = kerr.ErrorForCode(answer.ErrorCode)
			for _, t := range answer.TransactionStates {
				listed[t.TransactionalID] = kadm.ListedTransaction{Coordinator: broker, TxnID: t.TransactionalID, ProducerID: t.ProducerID, State: t.TransactionState}
				c.lists.Store(true)
			}
		}
		if err != nil {
			incomplete = cmp.Or(incomplete, fmt.Errorf("list the transactions of broker %d: %w", broker, err))
		}
		if filter.isSatisfied(listed) {
			incomplete = nil
			enough()
		}
		return 0
	})
	return listed, incomplete
}

// coordinators returns the brokers that can coordinate transactions: those with a replica of
// TransactionsTopic, since its leaders may just be changing, or all if the user does not see the topic.
func (c *Client) coordinators(ctx context.Context) (brokers []int32, err error) {
	metadata, err := c.allowedMetadata(ctx, TransactionsTopic)
	if err != nil {
		return nil, fmt.Errorf("find the coordinators of transactions: %w", err)
	}
	var replicas []int32
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			replicas = append(replicas, p.Replicas...)
		}
	}
	for _, b := range metadata.Brokers {
		if len(replicas) == 0 || slices.Contains(replicas, b.NodeID) {
			brokers = append(brokers, b.NodeID)
		}
	}
	if len(brokers) == 0 {
		return nil, fmt.Errorf("list the transactions: %w", kerr.CoordinatorNotAvailable)
	}
	return brokers, nil
}
