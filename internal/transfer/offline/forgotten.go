package offline

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// readForgotten bounds reading the records of a transaction that Kafka has forgotten.
const readForgotten = 10 * time.Second

// ErrForgotten says that a transaction is open which neither Kafka nor this command ends, so that waiting does not help.
var ErrForgotten = errors.New("Kafka has forgotten to end a transaction, as after a broker was killed")

// EndForgotten ends transactions on partitions of a topic that their coordinator has forgotten. Each later run would wait for them, while the
// journal keeps workers from starting. Nothing tells any more whether one was committed, so it is ended only where that makes no difference:
// see harmless. Any other is ErrForgotten.
func (a *Application) EndForgotten(ctx context.Context, topic string, partitions []int32) error {
	brokers := cluster.New(a.Admin)
	forgotten, err := brokers.Hanging(ctx, topic, partitions)
	if err != nil {
		return err
	}
	for _, h := range forgotten {
		ends, err := a.allHarmless(ctx, h)
		if err != nil {
			return err
		}
		where := fmt.Sprintf("topic %s partition %d, from offset %d on", h.Topic, h.Partition, h.From)
		if !ends {
			return fmt.Errorf("%w, and it is unknown whether that was committed: %s: see docs/operate/rescale.md", ErrForgotten, where)
		}
		commit := a.isJournal(topic) // the run may have gone on, and the next one must know of the topics that it has created
		switch err := brokers.EndHanging(ctx, h, commit); {
		case errors.Is(err, kerr.ClusterAuthorizationFailed):
			return fmt.Errorf("%w: %s: give this user the right Alter on the cluster, and run it again: %w", ErrForgotten, where, err)
		case lasting(err):
			return fmt.Errorf("%w: %s: %w", ErrForgotten, where, err)
		case err != nil:
			return err
		}
		a.log.Warn("ended a transaction that Kafka had forgotten, as after a broker was killed",
			"topic", h.Topic, "partition", h.Partition, "offset", h.From, "committed", commit)
	}
	return nil
}

// CheckMarkers refuses a topic with a transaction that lacks its marker. A reader stops before that transaction, although it may be committed.
func (a *Application) CheckMarkers(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.Timeout)
	defer cancel()
	h, err := cluster.New(a.Admin).WithoutMarker(ctx, topic)
	if err != nil {
		a.log.Warn("it is unknown whether a transaction without its marker hides the latest records", "topic", topic, "error", err)
	}
	if h == nil {
		return nil
	}
	return fmt.Errorf("%w: topic %s partition %d cannot be read from offset %d on: run a worker, which ends the transaction", ErrForgotten, topic, h.Partition, h.From)
}

func (a *Application) isJournal(topic string) bool { return topic == topics.RescaleJournal(a.id) }

// harmless reports whether a record is right with either end of its transaction. The first entry of a rescale or a restore only says that it has
// begun, and a barrier says nothing once its writer is gone. The switch is neither: it must end as the group's offsets did.
func (a *Application) harmless(r *kgo.Record) bool {
	if !a.isJournal(r.Topic) {
		return string(r.Key) == string(state.BarrierKey())
	}
	e, err := parseEntry(r.Value)
	return err == nil && e.Work != Import && !e.Switched
}

// allHarmless reads the records of a transaction that is open.
func (a *Application) allHarmless(ctx context.Context, h cluster.Hanging) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, readForgotten)
	defer cancel()
	end, err := cluster.New(a.Admin).End(ctx, h.Topic, h.Partition)
	if err != nil {
		return false, err
	}
	given := map[string]map[int32]kgo.Offset{h.Topic: {h.Partition: kgo.NewOffset().At(h.From)}}
	client, err := a.reading.Open(
		kgo.ConsumePartitions(given), kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchIsolationLevel(kgo.ReadUncommitted()), kgo.KeepControlRecords(),
	)
	if err != nil {
		return false, err
	}
	defer kafka.CloseReader(client, given)
	for next := h.From; next < end; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return false, fmt.Errorf("read the open transaction on %s partition %d: %w", h.Topic, h.Partition, err)
		}
		for r := range fetches.RecordsAll() {
			if r.ProducerID == h.Producer && !r.Attrs.IsControl() && !a.harmless(r) {
				return false, nil
			}
			next = r.Offset + 1
		}
	}
	return true, nil
}
