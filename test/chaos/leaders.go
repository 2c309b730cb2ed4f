package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// topicPartition names one partition of a topic.
type topicPartition struct {
	topic     string
	partition int32
}

// internal says whether the topic is Kafka's own.
func (tp topicPartition) internal() bool { return strings.HasPrefix(tp.topic, "__") }

func (tp topicPartition) compare(o topicPartition) int {
	return cmp.Or(cmp.Compare(tp.topic, o.topic), cmp.Compare(tp.partition, o.partition))
}

// describePartitions returns all partitions of the cluster, also those of Kafka's internal topics.
func (c *cluster) describePartitions(ctx context.Context) (map[topicPartition]kadm.PartitionDetail, error) {
	topics, err := c.admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask who leads what: %w", err)
	}
	all := map[topicPartition]kadm.PartitionDetail{}
	for name, t := range topics {
		for _, p := range t.Partitions {
			all[topicPartition{name, p.Partition}] = p
		}
	}
	return all, nil
}

// lookEvery is how often the leaders are looked at.
const lookEvery = 200 * time.Millisecond

// watch counts how often partitions get another leader.
type watch struct {
	cancel context.CancelFunc
	ended  sync.WaitGroup
	leads  map[topicPartition]int32
	moves  moves // read after ended
}

// moves count changes of leaders.
type moves struct{ application, internal int }

// watchLeaders looks at the leaders until the watch is stopped.
func (c *cluster) watchLeaders() *watch {
	ctx, cancel := context.WithCancel(context.Background())
	w := &watch{cancel: cancel, leads: map[topicPartition]int32{}}
	w.ended.Go(func() {
		for c.kind.brokers > 1 && process.Pause(ctx, lookEvery) {
			if details, err := c.describePartitions(ctx); err == nil {
				w.look(details)
			}
		}
	})
	return w
}

// look notes the leaders that are others than before.
func (w *watch) look(details map[topicPartition]kadm.PartitionDetail) {
	for tp, p := range details {
		if p.Leader < 0 {
			continue
		}
		before, known := w.leads[tp]
		w.leads[tp] = p.Leader
		switch {
		case !known || before == p.Leader:
		case tp.internal():
			w.moves.internal++
		default:
			w.moves.application++
		}
	}
}

// stop ends the watch and says what it saw.
func (w *watch) stop() moves {
	w.cancel()
	w.ended.Wait()
	return w.moves
}

// persist does something again and again until it works.
func (c *cluster) persist(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Patience)
	defer cancel()
	for before := error(nil); ; {
		err := do(ctx)
		if err == nil {
			return nil
		}
		if !process.Pause(ctx, lookEvery) {
			return cmp.Or(before, err) // the last attempt may only have been cut short
		}
		before = err
	}
}

// awaitDeposed waits until a broker leads nothing.
func (c *cluster) awaitDeposed(ctx context.Context, id int32) error {
	return c.awaitPartitions(ctx, fmt.Sprintf("broker %d has lost what it led", id), func(_ topicPartition, p kadm.PartitionDetail) bool { return p.Leader != id })
}

// awaitInSync waits until every partition has all its copies in sync.
func (c *cluster) awaitInSync(ctx context.Context) error {
	return c.awaitPartitions(ctx, "all copies are in sync", func(_ topicPartition, p kadm.PartitionDetail) bool { return len(p.ISR) == len(p.Replicas) })
}

// awaitAlone waits until a broker leads all partitions of the topics, and no other is in sync with it.
func (c *cluster) awaitAlone(ctx context.Context, id int32, topics ...string) error {
	return c.awaitPartitions(ctx, fmt.Sprintf("broker %d is alone", id), func(tp topicPartition, p kadm.PartitionDetail) bool {
		return !slices.Contains(topics, tp.topic) || p.Leader == id && slices.Equal(p.ISR, []int32{id})
	})
}

func (c *cluster) awaitPartitions(ctx context.Context, what string, good func(topicPartition, kadm.PartitionDetail) bool) error {
	return c.converge(ctx, func(details map[topicPartition]kadm.PartitionDetail) (left int, err error) {
		for tp, p := range details {
			if !good(tp, p) {
				left, err = left+1, fmt.Errorf("wait until %s: %s", what, describe(p))
			}
		}
		return left, err
	})
}

// converge shows all partitions to step until it returns no error. It gives up when the number of partitions that are left has not
// fallen for a minute.
func (c *cluster) converge(ctx context.Context, step func(map[topicPartition]kadm.PartitionDetail) (left int, err error)) error {
	for fewest, fell := math.MaxInt, time.Now(); ; {
		left := fewest
		details, err := c.describePartitions(ctx)
		if err == nil {
			left, err = step(details)
		}
		if left < fewest {
			fewest, fell = left, time.Now()
		}
		if err == nil || time.Since(fell) > wait.Patience || !process.Pause(ctx, lookEvery) {
			return err
		}
	}
}

func describe(p kadm.PartitionDetail) string {
	return fmt.Sprintf("%s %d is led by %d, in sync on %v of %v", p.Topic, p.Partition, p.Leader, p.ISR, p.Replicas)
}

// assign gives partitions to brokers, the preferred leader first.
func (c *cluster) assign(ctx context.Context, to map[topicPartition][]int32) error {
	request := kadm.AlterPartitionAssignmentsReq{}
	for tp, brokers := range to {
		request.Assign(tp.topic, tp.partition, brokers)
	}
	answer, err := c.admin.AlterPartitionAssignments(ctx, request)
	if err = errors.Join(err, answer.Error()); err != nil {
		return fmt.Errorf("assign %d partitions anew: %w", len(to), err)
	}
	return nil
}

// reassign is assign for partitions that may be in the middle of a reassignment. A new assignment does not replace that one: a replica whose
// removal waits for a broker that is away is still removed when the broker is back.
func (c *cluster) reassign(ctx context.Context, to map[topicPartition][]int32) error {
	request := kadm.AlterPartitionAssignmentsReq{}
	for tp := range to {
		request.CancelAssign(tp.topic, tp.partition)
	}
	answer, err := c.admin.AlterPartitionAssignments(ctx, request)
	answer.Each(func(p kadm.AlterPartitionAssignmentsResponse) {
		if !errors.Is(p.Err, kerr.NoReassignmentInProgress) {
			err = cmp.Or(err, p.Err)
		}
	})
	if err != nil {
		return fmt.Errorf("cancel the reassignments of %d partitions: %w", len(to), err)
	}
	return c.assign(ctx, to)
}

// elect asks for the preferred leaders. A partition whose preferred leader is not in sync keeps the one it has.
func (c *cluster) elect(ctx context.Context, of map[topicPartition][]int32) error {
	set := kadm.TopicsSet{}
	for tp := range of {
		set.Add(tp.topic, tp.partition)
	}
	if _, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, set); err != nil {
		return fmt.Errorf("elect the preferred leaders of %d partitions: %w", len(of), err)
	}
	return nil
}
