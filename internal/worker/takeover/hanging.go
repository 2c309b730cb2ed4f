package takeover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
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

// isLater tells whether a transaction is a later one of the same process than another.
func isLater(id, other string) bool {
	process, n := cutNumber(id)
	same, m := cutNumber(other)
	return process == same && n > m
}

func cutNumber(id string) (process string, number int64) {
	at := strings.LastIndexByte(id, '/')
	number, err := strconv.ParseInt(id[at+1:], 10, 64)
	if at < 0 || err != nil {
		return id, 0
	}
	return id[:at], number
}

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

// committed finds out whether the transaction was committed. Each one commits the offsets of all sources of a partition that it writes to,
// under its name. Of an owner before this one, only barriers may have replaced them since, and those replace the mailbox's only.
func (w *written) committed(f *startFinder, partition int32) (bool, error) {
	switch {
	case w.barrier: // which was committed, or there would be no restore
		return true, nil
	case len(w.transactions) == 0 && !w.more: // a barrier row, which says nothing once its owner is gone
		return false, nil
	case len(w.transactions) != 1 || f.outdated:
		return false, errOutcomeUnknown
	}
	id, aborted := w.transactions[0], false
	for _, s := range f.sources[partition] {
		source := module.TopicPartition{Topic: s.Topic, Partition: s.Partition}
		o := f.offsets[source]
		m, ours, err := transaction.ParseMetadata(o.Metadata)
		switch {
		case err != nil:
			return false, err
		case !ours:
		case m.Transaction == id:
			return true, nil
		case isLater(m.Transaction, id): // its process went on, as it does after a commit and after an abort
			return false, errOutcomeUnknown
		case !m.Guess, o.At < w.progress[source]:
			aborted = true
		}
	}
	if !aborted {
		return false, errOutcomeUnknown
	}
	return false, nil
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
