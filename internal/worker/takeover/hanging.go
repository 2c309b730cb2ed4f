package takeover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// hangingLook is how long a restore has got nothing when it looks for transactions that Kafka never ends, and the pause between two
	// looks.
	hangingLook = 2 * time.Second
	// readHanging bounds reading the rows of such a transaction.
	readHanging = 10 * time.Second
)

// endHanging ends transactions on the changelog that Kafka has forgotten to end: the restore would wait for them for good. Whether one was
// committed follows from the group's offsets, which are a part of it.
func (r *restore) endHanging() error {
	hanging, err := r.Cluster.Hanging(r.ctx, r.changelog(), slices.Collect(maps.Keys(r.replays)))
	if errors.Is(err, cluster.ErrHidden) {
		return nil
	}
	for _, h := range hanging {
		w, err := r.written(h)
		committed := false
		if err == nil {
			committed, err = w.committed(&r.startFinder, h.Partition)
		}
		if err == nil {
			err = r.Cluster.EndHanging(r.ctx, h, committed)
		}
		if err != nil {
			return fmt.Errorf("Kafka never ends the transaction of producer %d on topic %s partition %d, which begins at offset %d: %w",
				h.Producer, h.Topic, h.Partition, h.From, err)
		}
		r.Log.Warn("ended a transaction that Kafka had forgotten, as after a broker was killed",
			"topic", h.Topic, "partition", h.Partition, "offset", h.From, "committed", committed)
	}
	return err
}

var errOutcomeUnknown = errors.New("nothing shows whether it was committed")

// written is what a transaction has put into a partition of the changelog.
type written struct {
	transactions []string // that its progress rows name
	progress     map[module.TopicPartition]int64
	more         bool // rows besides those and barriers
	barrier      bool // that of this take-over
}

func (w *written) add(key, value []byte) error {
	if len(key) == 0 || key[0] != state.KindProgress || value == nil {
		w.more = w.more || len(key) == 0 || key[0] != state.KindBarrier
		return nil
	}
	topic, partition, err := state.ParseProgressKey(key)
	if err != nil {
		return err
	}
	progress, err := state.ParseProgress(value)
	if id := task.Transaction(progress); !slices.Contains(w.transactions, id) {
		w.transactions = append(w.transactions, id)
	}
	w.progress[module.TopicPartition{Topic: topic, Partition: partition}] = progress.Position
	return err
}

// committed finds out whether the transaction was committed. Each one commits the offset of the mailbox, those that it has moved, and at least one
// of an ingress topic, under its name. Of an owner before this one, only barriers may have replaced them since, and those replace the mailbox's only.
func (w *written) committed(f *startFinder, partition int32) (bool, error) {
	switch {
	case w.barrier: // which was committed, or there would be no restore
		return true, nil
	case len(w.transactions) == 0 && !w.more: // a barrier row, which says nothing once its owner is gone
		return false, nil
	case len(w.transactions) != 1 || f.outdated:
		return false, errOutcomeUnknown
	}
	id, aborted, earlier := w.transactions[0], false, false
	for i, s := range f.sources[partition] {
		source := module.TopicPartition{Topic: s.Topic, Partition: s.Partition}
		o := f.offsets[source]
		m, ours, err := transaction.ParseMetadata(o.Metadata)
		switch {
		case err != nil:
			return false, err
		case !ours:
		case m.Transaction == id:
			return true, nil
		case transaction.IsLater(m.Transaction, id): // its process went on, as it does after a commit and after an abort
			return false, errOutcomeUnknown
		case !m.Guess && i == 0, o.At < w.progress[source]: // the first source is the mailbox
			aborted = true
		case !m.Guess:
			earlier = true
		}
	}
	switch {
	case aborted:
		return false, nil
	case earlier:
		return false, w.checkOffsetsComplete(f, partition)
	}
	return false, errOutcomeUnknown
}

// checkOffsetsComplete returns errOutcomeUnknown if the offset that names the transaction may be one that the take-over does not see, because its
// topic is no longer read, or because somebody has changed it.
func (w *written) checkOffsetsComplete(f *startFinder, partition int32) error {
	read := slices.Collect(maps.Keys(w.progress))
	from, to := state.KindRange(state.KindProgress)
	err := f.Store.Scan(partition, from, to, 0, func(key, _ []byte) error {
		topic, p, err := state.ParseProgressKey(key)
		read = append(read, module.TopicPartition{Topic: topic, Partition: p})
		return err
	})
	for _, source := range read {
		if _, ours, _ := transaction.ParseMetadata(f.offsets[source].Metadata); err == nil && !ours && !module.HasIngressID(source.Topic) {
			return errOutcomeUnknown
		}
	}
	return err
}

// written reads the rows of a transaction that has not ended.
func (r *restore) written(h cluster.Hanging) (*written, error) {
	client, err := r.Settings.Open(
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{h.Topic: {h.Partition: kgo.NewOffset().At(h.From)}}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchIsolationLevel(kgo.ReadUncommitted()),
	)
	if err != nil {
		return nil, fmt.Errorf("open a client to read it: %w", err)
	}
	defer r.Spawn(client.Close)
	ctx, cancel := context.WithTimeout(r.ctx, readHanging)
	defer cancel()
	w, last := &written{progress: map[module.TopicPartition]int64{}}, r.replays[h.Partition].Report().Barrier
	for next := h.From; next <= last; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("read it: %w", err)
		}
		fetches.EachRecord(func(row *kgo.Record) {
			next = row.Offset + 1
			if row.ProducerID == h.Producer {
				w.barrier = w.barrier || row.Offset == last
				err = errors.Join(err, w.add(row.Key, row.Value))
			}
		})
		if err != nil {
			return nil, fmt.Errorf("read its rows: %w", err)
		}
	}
	return w, nil
}
