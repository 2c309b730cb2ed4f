package broker_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAMemberKeepsItsSessionWhileItWaitsForASlowOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const session = 6 * time.Second
		b := start(t, broker.Config{Dial: memnet.Dial, Topics: []broker.Topic{{Name: "in", Partitions: 2}}})
		member := func(more ...kgo.Opt) *kgo.Client {
			return connect(t, b.Addr(),
				append(more, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("in"), kgo.SessionTimeout(session), kgo.HeartbeatInterval(time.Second))...)
		}
		var slow atomic.Bool
		leader := member()
		time.Sleep(session)
		member(kgo.OnPartitionsRevoked(func(context.Context, *kgo.Client, map[string][]int32) {
			if slow.Swap(false) {
				time.Sleep(3 * session)
			}
		}))
		time.Sleep(session)
		id, generation := leader.GroupMetadata()
		slow.Store(true)
		leader.ForceRebalance()
		time.Sleep(5 * session)
		if now, next := leader.GroupMetadata(); now != id || next != generation+1 {
			t.Errorf("member %s of generation %d has become %s of generation %d", id, generation, now, next)
		}
	})
}
