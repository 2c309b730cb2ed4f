package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

// This file asks transaction coordinators about single transactional ids.

// States of a transactional id, as coordinators name them.
const (
	StateUnknown        = "" // no coordinator knows the id
	StateEmpty          = "Empty"
	StateOngoing        = "Ongoing"
	StatePrepareCommit  = "PrepareCommit"
	StatePrepareAbort   = "PrepareAbort"
	StateCompleteCommit = "CompleteCommit"
	StateCompleteAbort  = "CompleteAbort"
)

// Status is what the coordinator knows of a transactional id. Two values are equal only if nothing has happened to the id between them.
type Status struct {
	ID       string
	State    string
	Producer int64
	Epoch    int16
	Timeout  time.Duration
	Began    int64 // of the last transaction, in milliseconds
}

// Ended reports whether the coordinator has no transaction of the id that runs, or whose markers it still writes.
func (s Status) Ended() bool { return s.State == StateUnknown || hasEnded(s.State) }

// Status describes a transactional id. Where the brokers refuse the request as such, the error is ErrHidden.
func (c *Client) Status(ctx context.Context, id string) (Status, error) {
	described, err := c.admin.DescribeTransactions(ctx, id)
	t, is := described[id]
	if err == nil && (!is || t.Err != nil) {
		err = orMissing(t.Err)
	}
	switch {
	case errors.Is(err, kerr.TransactionalIDNotFound):
		return Status{ID: id}, nil
	case isDenied(err):
		return Status{}, ErrHidden
	case err != nil:
		return Status{}, fmt.Errorf("describe the transactional id %s: %w", id, err)
	}
	return Status{id, t.State, t.ProducerID, t.ProducerEpoch, time.Duration(t.TimeoutMillis) * time.Millisecond, t.StartTimestamp}, nil
}

// CoordinatorOf returns the coordinator of a transactional id. Unlike the client, it never repeats a request.
func (c *Client) CoordinatorOf(ctx context.Context, id string) (kmsg.Requestor, error) {
	found, is := c.admin.FindTxnCoordinators(ctx, id)[id]
	if !is || found.Err != nil {
		return nil, fmt.Errorf("find the coordinator of the transactional id %s: %w", id, orMissing(found.Err))
	}
	return c.Requests.Broker(int(found.NodeID)), nil
}

// TransactionSupport says what the brokers offer for looking into transactions.
type TransactionSupport struct {
	// Described says that the brokers tell which transactions are open, and how the last one of an id has ended. Redpanda does not count: it answers
	// for an unknown id as for a coordinator in trouble, and its lists may be incomplete.
	Described bool
	// EndRaisesEpoch says that EndTxn fences the epoch of the transaction, as it does in the second transaction protocol.
	EndRaisesEpoch bool

	hidesFences  bool // see HidesOffsets
	takesMarkers bool // WriteTxnMarkers is offered to clients
	filtersIDs   bool // ListTransactions takes a pattern, as from Kafka 4.1 on
}

// TransactionSupport asks one broker, once.
func (c *Client) TransactionSupport(ctx context.Context) (TransactionSupport, error) {
	if known := c.support.Load(); known != nil {
		return *known, nil
	}
	metadata, err := c.admin.BrokerMetadata(ctx)
	if err != nil {
		return TransactionSupport{}, fmt.Errorf("read the cluster's metadata: %w", err)
	}
	r := kmsg.NewPtrApiVersionsRequest()
	r.ClientSoftwareName, r.ClientSoftwareVersion = "statefun-kafka", "1"
	answer, err := r.RequestWith(ctx, c.Requests)
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil {
		return TransactionSupport{}, fmt.Errorf("ask a broker which requests it knows: %w", err)
	}
	knows := func(key kmsg.Key, version int16) bool {
		return slices.ContainsFunc(answer.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key.Int16() && k.MaxVersion >= version })
	}
	support := TransactionSupport{
		hidesFences: kafka.IsRedpanda(metadata.Cluster),
		Described:   !kafka.IsRedpanda(metadata.Cluster) && knows(kmsg.DescribeProducers, 0) && knows(kmsg.DescribeTransactions, 0) && knows(kmsg.ListTransactions, 0),
		EndRaisesEpoch: knows(kmsg.EndTxn, 5) && slices.ContainsFunc(answer.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
			return f.Name == "transaction.version" && f.MaxVersionLevel >= 2
		}),
		takesMarkers: knows(kmsg.WriteTxnMarkers, 0),
		filtersIDs:   knows(kmsg.ListTransactions, 2),
	}
	c.support.Store(&support)
	return support, nil
}
