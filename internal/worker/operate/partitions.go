package operate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Partitions is control.Worker's.
func (c *Control) Partitions(ctx context.Context) (list []control.Partition, err error) {
	next := map[module.TopicPartition]int64{}
	if err := c.ask(ctx, func() { list = c.partitionsNow(next) }); err != nil {
		return nil, err
	}
	return list, c.countUnread(ctx, list, next)
}

// Running is control.Worker's.
func (c *Control) Running(ctx context.Context) (epochs map[int32]any, err error) {
	epochs = map[int32]any{}
	err = c.ask(ctx, func() {
		for t := range c.running() {
			_, epochs[t.Partition], _ = c.loop.Owned(t.Partition)
		}
	})
	return epochs, err
}

// partitionsNow lists the partitions, and notes where reading of their sources goes on.
func (c *Control) partitionsNow(next map[module.TopicPartition]int64) []control.Partition {
	list := []control.Partition{}
	for _, p := range c.loop.Partitions() {
		one := p.Partition
		one.Worker, one.Sources = c.app.Worker, []control.Source{}
		if at, known, err := c.app.Store.Position(one.Partition); err == nil && known {
			one.ChangelogOffset = at.Offset
		}
		if p.Task != nil {
			p.Task.Queues.Backlog(func(_ protocol.TypeName, messages int) { one.WaitingInputs += messages })
			one.FailingAddresses = p.Task.Queues.FailingAddresses()
			for _, s := range p.Task.Sources() {
				one.Sources = append(one.Sources, control.Source{Topic: s.Topic, Partition: s.Partition, Position: s.Written()})
				next[module.TopicPartition{Topic: s.Topic, Partition: s.Partition}] = s.Next()
			}
		}
		list = append(list, one)
	}
	return list
}

// countUnread asks the application's cluster where the sources end. Of topics on other clusters it is not known.
func (c *Control) countUnread(ctx context.Context, list []control.Partition, next map[module.TopicPartition]int64) error {
	asked := slices.DeleteFunc(slices.Collect(maps.Keys(next)), func(source module.TopicPartition) bool { return module.HasIngressID(source.Topic) })
	ends, missing := c.app.Cluster().EndsOf(ctx, asked)
	var first error
	for i := range list {
		for j := range list[i].Sources {
			s := &list[i].Sources[j]
			source := module.TopicPartition{Topic: s.Topic, Partition: s.Partition}
			s.Unread = max(ends[source]-next[source], 0)
			if err := missing[source]; err != nil && first == nil {
				first = noEndError(source, err)
			}
		}
	}
	return first
}

func noEndError(source module.TopicPartition, err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("%w: topic %s does not exist; if it was deleted, the module needs one of another name, as no worker reads a recreated one: %w",
			control.ErrNoEnds, source.Topic, err)
	}
	return fmt.Errorf("%w: list the offset of %s partition %d: %w", control.ErrNoEnds, source.Topic, source.Partition, err)
}
