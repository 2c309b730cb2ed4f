package benchmark

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// removeTimeout bounds the removal of topics at the end, also after Ctrl-C.
const removeTimeout = 15 * time.Second

// partitions are those of the real topic, so that its copy shares the load in the same way.
func (c *Config) partitions(ctx context.Context) (int32, error) {
	reads, _, err := kafka.ForModule(c.Module, c.Module.Brokers)
	if err != nil {
		return 0, err
	}
	client, err := reads.Open(c.ClientOptions...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	found, err := kadm.NewClient(client).ListTopics(ctx, c.Topic)
	if err != nil {
		return 0, fmt.Errorf("look up topic %s: %w", c.Topic, err)
	}
	if t := found[c.Topic]; t.Err == nil && len(t.Partitions) > 0 {
		return int32(len(t.Partitions)), nil
	}
	return defaultPartitions, nil // it is on another cluster, or not there yet
}

const defaultPartitions = 4

func create(ctx context.Context, client *kgo.Client, partitions int32, names ...string) error {
	created, err := kadm.NewClient(client).CreateTopics(ctx, partitions, -1, nil, names...)
	if err = cmp.Or(err, created.Error()); err != nil {
		return fmt.Errorf("create the topics of the benchmark, %s: %w", strings.Join(names, " and "), err)
	}
	return nil
}

// removeAfter removes what the application with this id had on the cluster, also if ctx has ended.
func removeAfter(ctx context.Context, client *kgo.Client, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	admin := kadm.NewClient(client)
	found, err := benchmarks(ctx, admin, id)
	if err == nil {
		err = remove(ctx, admin, id, found[id])
	}
	if err != nil {
		return fmt.Errorf("%w; remove them later with --clean", err)
	}
	return nil
}

// benchmarks are the topics that begin with a prefix and belong to a benchmark, by its id.
func benchmarks(ctx context.Context, admin *kadm.Client, prefix string) (map[string][]string, error) {
	all, err := admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the topics of benchmarks: %w", err)
	}
	found := map[string][]string{}
	for _, name := range all.Names() {
		if id := idOf(name); id != "" && strings.HasPrefix(name, prefix) {
			found[id] = append(found[id], name)
		}
	}
	return found, nil
}

// remove deletes the topics of a benchmark, and its group.
func remove(ctx context.Context, admin *kadm.Client, id string, topics []string) error {
	if len(topics) > 0 {
		deleted, err := admin.DeleteTopics(ctx, topics...)
		if err == nil {
			err = deleted.Error()
		}
		if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("delete the topics of the benchmark, %s: %w", strings.Join(topics, ", "), err)
		}
	}
	_, _ = admin.DeleteGroup(ctx, id) // Kafka forgets an empty group after a week
	return nil
}

// Clean removes what interrupted benchmarks of an application have left, and names the topics. It leaves those alone that run, or were
// killed a moment ago, and names them by their ids.
func Clean(ctx context.Context, m *module.Module, options ...kgo.Opt) (removed, running []string, err error) {
	reads, _, err := kafka.ForModule(m, m.Brokers)
	if err != nil {
		return nil, nil, err
	}
	client, err := reads.Open(options...)
	if err != nil {
		return nil, nil, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	found, err := benchmarks(ctx, admin, m.Application.ID+between)
	if err != nil {
		return nil, nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		groups, err := admin.DescribeGroups(ctx, id)
		if err != nil {
			return removed, running, fmt.Errorf("look whether the benchmark %s runs: %w", id, err)
		}
		if len(groups[id].Members) > 0 {
			running = append(running, id)
			continue
		}
		if err := remove(ctx, admin, id, found[id]); err != nil {
			return removed, running, err
		}
		removed = append(removed, found[id]...)
	}
	return removed, running, nil
}
