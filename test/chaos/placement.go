package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Kafka's own topics, whose leaders are the coordinators of groups and of transactions.
const (
	offsetsTopic      = "__consumer_offsets"
	transactionsTopic = "__transaction_state"
)

// replicasOf are the brokers that have a topic while no fault is under way. Metadata cannot tell them: it may be from the middle of a
// reassignment, or from a broker that is behind.
func (r *run) replicasOf(topic string) (ids []int32) {
	if r.cut.has(topic) {
		return slices.Clone(r.cut.brokers)
	}
	return r.cluster.ids()
}

// ids are the node ids of the brokers.
func (c *cluster) ids() (ids []int32) {
	for i := range int32(c.kind.brokers) {
		ids = append(ids, i+1)
	}
	return ids
}

// others are the brokers but one.
func others(ids []int32, id int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(other int32) bool { return other == id })
}

// A placement gives the replicas that a partition is to have, its leader first. It gets all brokers, the present leader first.
type placement func(tp topicPartition, all []int32) []int32

// everywhere gives each partition all its replicas, and moves no leader.
func everywhere(_ topicPartition, all []int32) []int32 { return all }

// spread is everywhere with leaders on all brokers.
func spread(tp topicPartition, all []int32) []int32 {
	leader := 1 + tp.partition%int32(len(all))
	return append([]int32{leader}, others(all, leader)...)
}

// ledBy lets a broker lead the partitions of some topics, and no other.
func ledBy(id int32, topics ...string) placement {
	return func(tp topicPartition, all []int32) []int32 {
		if slices.Contains(topics, tp.topic) {
			return append([]int32{id}, others(all, id)...)
		}
		return append(others(all, id), id)
	}
}

// place moves replicas and leaders until all partitions are as wanted, and in sync. The topics to cut stay where they are. The caller holds
// away and moving.
func (r *run) place(ctx context.Context, want placement) error {
	c := r.cluster
	return c.converge(ctx, func(details map[topicPartition]kadm.PartitionDetail) (left int, err error) {
		assign, elect := map[topicPartition][]int32{}, map[topicPartition][]int32{}
		for tp, p := range details {
			all := c.ids()
			if p.Leader > 0 {
				all = append([]int32{p.Leader}, others(all, p.Leader)...)
			}
			to := want(tp, all)
			there := slices.Equal(slices.Sorted(slices.Values(to)), slices.Sorted(slices.Values(p.Replicas)))
			switch {
			case r.cut.has(tp.topic), there && p.Leader == to[0] && len(p.ISR) == len(to):
				continue
			case !there, p.Leader != to[0] && p.Replicas[0] != to[0]:
				assign[tp] = to
			case p.Leader != to[0]:
				elect[tp] = to
			}
			left, err = left+1, fmt.Errorf("move a partition to the brokers %v: %s", to, describe(p))
		}
		if len(assign) > 0 {
			err = errors.Join(err, c.assign(ctx, assign))
		}
		if len(elect) > 0 {
			err = errors.Join(err, c.elect(ctx, elect))
		}
		return left, err
	})
}

// withCluster gives a fault all brokers for itself. Before and afterwards, every partition has all its replicas in sync.
func (h *hazard) withCluster(do func(*cluster)) {
	c := h.run.cluster
	c.away.Lock()
	defer c.away.Unlock()
	c.moving.Lock()
	defer c.moving.Unlock()
	defer c.disturb()()
	h.place(everywhere)
	do(c)
	h.place(spread)
}

func (h *hazard) place(want placement) { h.run.check(h.run.place(h.ctx, want)) }
