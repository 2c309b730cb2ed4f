package reading

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// The client's own comparison of a position with the log is wrong in three cases. It takes the shorter log of a stale broker for one that was cut off, it believes
// any end that a leader tells for an epoch, and it reads on when the leader does not know the position's epoch.
// So the reader lets package cluster decide.

const (
	logChanged  = "the log of a topic partition was cut off, or its records were deleted before they were read: all partitions are taken over again"
	logReplaced = "a topic was deleted and created again: all partitions are taken over again"
	logUnknown  = "could not compare a position with the log of its topic partition: all partitions are taken over again"
)

// position is how far the reader has read the source.
func (f *Feed) position() cluster.Position {
	return cluster.Position{TopicID: f.Source.TopicID, Offset: f.next, Epoch: f.epoch, Covers: true}
}

// resume returns where the client goes on after a rewind. A position that was just checked goes without
// its epoch, or the client would get the same wrong answer for ever. The first record of a newer epoch
// is still checked by continues.
func (f *Feed) resume() kgo.Offset {
	if f.checked {
		f.checked = false
		return kgo.NewOffset().At(f.next)
	}
	return kgo.NewOffset().At(f.next).WithEpoch(f.epoch)
}

// checkTopicIDs ends the reader if a poll is of another topic than the positions. A client keeps the topic id that it saw first, so a client that was opened
// after a topic was created again reads the new topic at the old offsets without an error.
func (r *reader) checkTopicIDs(ctx context.Context, fetches kgo.Fetches) {
	for _, fetch := range fetches {
		for _, t := range fetch.Topics {
			if len(t.Partitions) == 0 {
				continue
			}
			f := r.feed(module.TopicPartition{Topic: r.cluster.SourceName(t.Topic), Partition: t.Partitions[0].Partition})
			if f != nil && !state.SameTopic(f.Source.TopicID, t.TopicID) {
				r.retake(ctx, f, logReplaced, fmt.Errorf("it had the topic id %x, and has %x", f.Source.TopicID, t.TopicID))
				return
			}
		}
	}
}

// checkRange handles a fault which says that the log does not have the position of a source.
func (r *reader) checkRange(ctx context.Context, f *Feed, fault error) {
	topic := r.cluster.TopicName(f.Source.Topic)
	in, err := cluster.InRange(ctx, r.client, topic, f.Source.Partition, f.position())
	switch {
	case err != nil:
		r.retake(ctx, f, logUnknown, err)
	case !in:
		r.retake(ctx, f, logChanged, fault)
	default:
		r.readers.Retries.Report(retried.Failure{Job: "fetch from a broker that is up to date", Topic: f.Source.Topic, Err: fault, Independent: true})
		r.readers.Log.Warn("a stale or mistaken broker has denied a position that the log has, trying again",
			"topic", f.Source.Topic, "partition", f.Source.Partition, "error", fault)
		f.checked = true
		r.setBack(topic, f.Source.Partition)
		backoff.Sleep(ctx, fetchRetry)
	}
}

// continues reports whether the first record of a new leader epoch follows on what was read. Otherwise the reader ends.
func (r *reader) continues(ctx context.Context, f *Feed) bool {
	if f.epoch == task.UnknownEpoch {
		return true
	}
	logs, err := cluster.New(r.client).Truncations(ctx, r.cluster.TopicName(f.Source.Topic), map[int32]cluster.Position{f.Source.Partition: f.position()})
	switch {
	case err != nil:
		r.retake(ctx, f, logUnknown, err)
	case logs[f.Source.Partition].Cut:
		r.retake(ctx, f, logChanged, fmt.Errorf("leader epoch %d ends below offset %d", f.epoch, f.next))
	}
	return !r.changed
}

// retake ends the reader and lets all partitions be taken over again. The take-over asks until it knows, and tells operators what it waits for.
func (r *reader) retake(ctx context.Context, f *Feed, why string, err error) {
	r.changed = true
	if !backoff.Sleep(ctx, fetchRetry) { // or a broker that keeps failing would keep the worker busy with take-overs
		return
	}
	r.readers.Log.Warn(why, "topic", f.Source.Topic, "partition", f.Source.Partition, "error", err)
	r.readers.Post(func() {
		if !r.replaced {
			r.readers.Retake()
		}
	})
}
