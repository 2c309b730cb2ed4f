package transaction

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Kafka fences a producer when it aborts the producer's transaction. Redpanda does not if the cause is
// an InitProducerId, such as a delayed one. The producer's next AddPartitionsToTxn or AddOffsetsToTxn
// then begins a new transaction, and EndTxn would commit that second half alone.
//
// So after the last request that can begin a transaction, the producer makes sure that the first one
// still runs. An abort after that makes EndTxn fail. There are two proofs:
//
//   - The group was added before the first record, never again, and takes the offsets after the last
//     record. That costs no further request, and is what workers do.
//   - No partition has a marker behind the producer's last record. That record is from before the abort,
//     because the client adds a partition once, and the partition refuses records after its marker.

// ErrAborted says that the brokers have aborted a transaction while the producer was writing it.
var ErrAborted = errors.New("the brokers have aborted the transaction, as when another process takes its transactional id")

const (
	// readBackAtOnce bounds the partitions that are read at the same time.
	readBackAtOnce = 16
	// readBackRetry is the pause before a partition is read again.
	readBackRetry = 100 * time.Millisecond
)

// groupState is the part of the consumer group in the running transaction.
type groupState struct {
	added      bool // AddOffsetsToTxn has succeeded
	addedFirst bool // it has done so before the first record
	hasOffsets bool
}

// abortFences reports whether the brokers are known to fence with each abort. That is expected of those
// that describe transactions as Kafka does, and is part of the second protocol.
func (p *Producer) abortFences(ctx context.Context) (bool, error) {
	if p.Version >= 2 {
		return true, nil
	}
	support, err := p.Finisher.cluster.TransactionSupport(ctx)
	return support.Described, err
}

// ExpectOffsets says that the transaction will have offsets, which spares End the reading of its
// partitions. It must be called BEFORE the first record. Member is as for CommitOffsets.
func (s *Sender) ExpectOffsets(ctx context.Context, member func() (Member, error)) error {
	p := s.producer
	if fences, err := p.abortFences(ctx); fences || err != nil {
		return err
	}
	err := whileGroupIsBusy(ctx, member, func(Member) error { return p.addGroup(ctx) })
	p.group.addedFirst = err == nil
	return err
}

// checkWhole returns nil if EndTxn can commit only the whole transaction.
func (p *Producer) checkWhole(ctx context.Context) error {
	group := p.group
	p.group = groupState{}
	if fences, err := p.abortFences(ctx); fences || err != nil {
		return err
	}
	defer clear(p.scope.written) // AwaitMarkers has nothing to ask on these brokers
	if group.addedFirst && group.hasOffsets {
		return nil
	}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(readBackAtOnce)
	for at, last := range p.scope.written {
		reads.Go(func() error { return checkOpen(ctx, p.Finisher.cluster, at, p.scope.producer, last) })
	}
	return reads.Wait()
}

// checkOpen returns nil if the transaction of a producer's last record in a partition is still open.
func checkOpen(ctx context.Context, logs *cluster.Client, at module.TopicPartition, producer, last int64) error {
	for {
		ended, err := logs.HasMarker(ctx, at.Topic, at.Partition, producer, last)
		switch {
		case ended:
			return fmt.Errorf("%w: none of its records are committed; topic %s partition %d has the marker", ErrAborted, at.Topic, at.Partition)
		case err == nil:
			return nil
		case kafka.Denied(err), !backoff.Sleep(ctx, readBackRetry):
			return fmt.Errorf("check that the transaction is still open: %w", err)
		}
	}
}
