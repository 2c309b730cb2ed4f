package takeover

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// newLogs are the partitions of one topic that are read for the first time. The brokers are asked for each place once, for all of these partitions. The
// bounds of the take-over would not do: they are from before the restore, during which retention may have deleted records.
type newLogs struct {
	cluster    *cluster.Client
	topic      string // as the module names it
	partitions []int32
	listed     map[cluster.Place]map[int32]int64
}

// newLogsOf groups sources by their names.
func (f *startFinder) newLogsOf(missing []sources.Source) map[string]*newLogs {
	all := map[string]*newLogs{}
	for _, s := range missing {
		if all[s.Topic] == nil {
			at, topic := f.Sources.ClusterOf(s.Topic)
			all[s.Topic] = &newLogs{cluster: at, topic: topic, listed: map[cluster.Place]map[int32]int64{}}
		}
		all[s.Topic].partitions = append(all[s.Topic].partitions, s.Partition)
	}
	return all
}

func (l *newLogs) offset(ctx context.Context, partition int32, at cluster.Place) (offset int64, err error) {
	if l.listed[at] == nil {
		l.listed[at], err = l.cluster.Offsets(ctx, l.topic, l.partitions, at)
	}
	return l.listed[at][partition], err
}

// startOffset is where a source begins of a topic that was never read; committed is that of its group, -1: none.
func (f *startFinder) startOffset(ctx context.Context, l *newLogs, s sources.Source, committed int64) (int64, error) {
	if s.Topic == f.mailbox() || f.Sources.FilledByProgram(s.Topic) { // what came before anybody read the topic is owed too
		return l.offset(ctx, s.Partition, cluster.AtStart)
	}
	in := f.Sources.IngressOf(s.Topic)
	switch startup := in.StartupOf(l.topic); startup.Kind {
	case module.StartEarliest:
		return l.offset(ctx, s.Partition, cluster.AtStart)
	case module.StartLatest:
		return l.offset(ctx, s.Partition, cluster.AtEnd)
	case module.StartDate:
		return l.offset(ctx, s.Partition, cluster.AtTime(startup.Date))
	case module.StartSpecificOffsets:
		if offset, given := startup.Offsets[module.TopicPartition{Topic: l.topic, Partition: s.Partition}]; given {
			return f.within(ctx, l, s.Partition, offset, in.AutoOffsetReset)
		}
	}
	if committed >= 0 {
		return f.within(ctx, l, s.Partition, committed, in.AutoOffsetReset)
	}
	return l.offset(ctx, s.Partition, resetPlace(in.AutoOffsetReset))
}

// within is the offset if the partition's log has it or ends there, otherwise where the ingress says to begin instead:
// what Kafka's consumer does with an offset out of range.
func (f *startFinder) within(ctx context.Context, l *newLogs, partition int32, offset int64, policy string) (int64, error) {
	first, err := l.offset(ctx, partition, cluster.AtStart)
	if err != nil {
		return 0, err
	}
	end, err := l.offset(ctx, partition, cluster.AtEnd)
	if err != nil || first <= offset && offset <= end {
		return offset, err
	}
	f.Log.Warn("the offset to start at is not in the log, starting by autoOffsetResetPosition", "topic", l.topic, "partition", partition,
		"offset", offset, "log_start", first, "log_end", end, "autoOffsetResetPosition", policy)
	return l.offset(ctx, partition, resetPlace(policy))
}

// resetPlace is where reading begins when no offset is known.
func resetPlace(policy string) cluster.Place {
	if policy == "earliest" {
		return cluster.AtStart
	}
	return cluster.AtEnd
}

// groupOffsets are what the group that an ingress names has on the ingress' cluster. They are read for the first start only
// and never written.
func groupOffsets(ctx context.Context, l *cluster.Client, in *module.Ingress) (map[module.TopicPartition]int64, error) {
	offsets, err := l.GroupOffsets(ctx, in.ConsumerGroupID)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return nil, fmt.Errorf("ingress %s starts at the offsets of consumer group %s, which the worker may not read: "+
			"allow its user Describe on group %s, or give the ingress another startupPosition: %w", in.ID, in.ConsumerGroupID, in.ConsumerGroupID, err)
	}
	if err != nil {
		return nil, fmt.Errorf("ingress %s: %w", in.ID, err)
	}
	return offsets, nil
}
