package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	brokers "github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// The topics in which brokers keep transactions and the offsets of groups: every commit writes to them.
const (
	TransactionsTopic = brokers.TransactionsTopic
	OffsetsTopic      = brokers.OffsetsTopic
)

const minInSync = "min.insync.replicas"

// ErrUnwritable is why an application cannot start until brokers are back.
var ErrUnwritable = errors.New("transactions do not work until more brokers are back")

// Unwritable says which of the topics have partitions that take no writes, and why: those without a leader, and those with
// fewer replicas in sync than min.insync.replicas wants. A topic that does not exist, or that the user may not see, is passed
// over.
func Unwritable(ctx context.Context, client *kgo.Client, topics ...string) (found []string, err error) {
	request := kmsg.NewPtrMetadataRequest() // what kadm answers may be from its cache
	for _, name := range topics {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		request.Topics = append(request.Topics, t)
	}
	answer, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(answer.Topics, func(a, b kmsg.MetadataResponseTopic) int { // brokers answer in any order; the text stays the same
		return cmp.Compare(slices.Index(topics, nameOf(a)), slices.Index(topics, nameOf(b)))
	})
	for i := range answer.Topics {
		t := &answer.Topics[i]
		if t.Topic == nil || len(t.Partitions) == 0 {
			continue
		}
		if why := unwritable(t, leastInSync(ctx, client, *t.Topic)); why != "" {
			found = append(found, why)
		}
	}
	return found, nil
}

func nameOf(t kmsg.MetadataResponseTopic) string {
	if t.Topic == nil {
		return ""
	}
	return *t.Topic
}

// unwritable says what is wrong with the first partition that takes no writes, and how many there are.
func unwritable(t *kmsg.MetadataResponseTopic, least int) (why string) {
	bad := 0
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	for _, p := range t.Partitions {
		needed := min(least, len(p.Replicas)) // as Kafka counts since 3.7
		var first string
		switch {
		case p.Leader < 0:
			first = fmt.Sprintf("topic %s partition %d has no leader", *t.Topic, p.Partition)
		case len(p.ISR) < needed:
			first = fmt.Sprintf("topic %s partition %d has %d of %d replicas in sync, min.insync.replicas wants %d",
				*t.Topic, p.Partition, len(p.ISR), len(p.Replicas), least)
		default:
			continue
		}
		why = cmp.Or(why, first)
		bad++
	}
	if bad > 1 {
		why += fmt.Sprintf(" (and %d more of its partitions)", bad-1)
	}
	return why
}

// leastInSync is min.insync.replicas of a topic; 1 where it is not told.
func leastInSync(ctx context.Context, client *kgo.Client, topic string) int {
	described, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return 1
	}
	for _, r := range described {
		for _, c := range r.Configs {
			if n, err := strconv.Atoi(c.MaybeValue()); err == nil && c.Key == minInSync {
				return n
			}
		}
	}
	return 1
}
