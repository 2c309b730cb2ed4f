package realkafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// CreateTopics creates topics with one replica, and waits until the broker shows their leaders. Kafka answers a creation before its brokers
// have heard of it, and a worker that starts in between finds no ingress topic. The settings may be nil.
func CreateTopics(ctx context.Context, client *kgo.Client, partitions int32, settings map[string]*string, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Patience)
	defer cancel()
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(int32(wait.Patience.Milliseconds()))
	created, err := admin.CreateTopics(ctx, partitions, 1, settings, names...)
	if err == nil {
		err = created.Error()
	}
	if err == nil && !wait.Eventually(ctx, func() bool { return HaveLeaders(ctx, client, partitions, names...) }) {
		err = cmp.Or(ctx.Err(), context.DeadlineExceeded)
	}
	if err != nil {
		return fmt.Errorf("create the topics %v: %w", names, err)
	}
	return nil
}

// HaveLeaders reports whether the broker shows each topic with so many partitions, all with a leader.
func HaveLeaders(ctx context.Context, client *kgo.Client, partitions int32, names ...string) bool {
	request := kmsg.NewPtrMetadataRequest() // what kadm answers may be from its cache
	for _, name := range names {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = &name
		request.Topics = append(request.Topics, topic)
	}
	answer, err := request.RequestWith(ctx, client)
	return err == nil && len(answer.Topics) == len(names) && !slices.ContainsFunc(answer.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return len(t.Partitions) != int(partitions) ||
			slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 })
	})
}
