package transaction

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Announce adds partitions to the transaction in one request, BEFORE its first record. Each of the
// partitions must get a record, and may be named several times.
//
// In the second protocol, each leader adds its own partitions when their records arrive. The
// coordinator replicates one such change at a time, and the other leaders back off for 20 ms and
// more. After an announcement the leaders still ask, but the coordinator answers all of them at once.
// docs/internals/commits.md says why that is safe.
//
// Announce fails only if ctx is done. If the coordinator refuses, the leaders add the partitions,
// and the error of a record then names the topic that is at fault.
func (s *Sender) Announce(ctx context.Context, partitions iter.Seq[module.TopicPartition]) error {
	p := s.producer
	if p.Version < 2 || len(p.client.DiscoveredBrokers()) < 2 {
		return nil
	}
	byTopic, leaders := p.withLeaders(partitions)
	if leaders < 2 {
		return nil
	}
	err := p.announce(ctx, byTopic)
	for tries := 1; isBusy(err) && backoff.Sleep(ctx, backoff.After(tries, time.Millisecond, 100*time.Millisecond)); tries++ {
		err = p.announce(ctx, byTopic)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("add the partitions to the transaction: %w", ctx.Err())
	}
	if err != nil {
		p.Finisher.log.Debug("the partitions of a transaction are left to their leaders to add", "transactional_id", p.ID, "error", err)
	}
	return nil
}

func (p *Producer) announce(ctx context.Context, byTopic map[string][]int32) error {
	if err := p.Finisher.checkDescribed(ctx); err != nil { // the argument holds only for Kafka's own coordinator
		return err
	}
	id, epoch, err := p.client.ProducerID(ctx)
	if err != nil {
		return err
	}
	return addPartitions(ctx, p.client, cluster.Status{ID: p.ID, Producer: id, Epoch: epoch}, byTopic)
}

// withLeaders returns those of the partitions whose leaders the client knows, and the number of
// these leaders. A partition without a leader would hold up the abort of the transaction.
func (p *Producer) withLeaders(partitions iter.Seq[module.TopicPartition]) (map[string][]int32, int) {
	byTopic, seen, leaders := map[string][]int32{}, map[module.TopicPartition]bool{}, map[int32]bool{}
	for at := range partitions {
		if seen[at] {
			continue
		}
		seen[at] = true
		if leader, _, err := p.client.PartitionLeader(at.Topic, at.Partition); err == nil && leader >= 0 {
			byTopic[at.Topic], leaders[leader] = append(byTopic[at.Topic], at.Partition), true
		}
	}
	return byTopic, len(leaders)
}
