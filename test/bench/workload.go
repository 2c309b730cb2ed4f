package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

// workload is the inputs of a scenario: input number seq goes to the id ids[seq].
type workload struct {
	ids  []uint32
	rank []int64 // rank[seq]: how many inputs of that id there are up to and with this one
	// topics is how many topics the ids are spread over; 0: all go to one.
	topics int
	// linger is how long a paced producer collects inputs, as that of Java does; the wait counts as latency.
	linger time.Duration
	// unordered says that the outputs of an id may come in any order.
	unordered bool
	// value makes the values of a backlog; nil: they are those of record.New.
	value func(seq uint64) ([]byte, error)
	// key makes the keys of a backlog; nil: they are the ids. With other keys, the inputs of an id
	// lie in several partitions, and may get its counts in any order.
	key func(seq int) []byte
	// timestamp makes the timestamps of a backlog; nil: they are the clock's.
	timestamp func(seq int) time.Time
	// parse says which input an output answers; nil: record.Parse reads that from its value.
	parse func(key, value []byte) (record.Parsed, error)
}

// read says which input an output answers.
func (w *workload) read(key, value []byte) (record.Parsed, error) {
	if w.parse != nil {
		return w.parse(key, value)
	}
	return record.Parse(value)
}

// topicOf is the name of one of several topics.
func topicOf(topic string, n int) string { return topic + "-" + strconv.Itoa(n) }

// newWorkload draws n inputs over ids ids. As many ids as inputs means that each id gets one.
func newWorkload(n, ids int) *workload {
	w := &workload{ids: make([]uint32, n), rank: make([]int64, n)}
	r := rand.New(rand.NewPCG(uint64(n), uint64(ids)))
	seen := make([]int64, ids)
	for seq := range w.ids {
		id := uint32(seq)
		if ids < n {
			id = r.Uint32N(uint32(ids))
		}
		seen[id]++
		w.ids[seq], w.rank[seq] = id, seen[id]
	}
	return w
}

// newFilled draws one input for each of the ids, in their order, and more inputs behind them.
func newFilled(ids, more int) *workload {
	w := &workload{ids: make([]uint32, ids+more), rank: make([]int64, ids+more)}
	r := rand.New(rand.NewPCG(uint64(more), uint64(ids)))
	seen := make([]int64, ids)
	for seq := range w.ids {
		id := uint32(seq)
		if seq >= ids {
			id = r.Uint32N(uint32(ids))
		}
		seen[id]++
		w.ids[seq], w.rank[seq] = id, seen[id]
	}
	return w
}

// newScattered gives each of n inputs an id of its own. Counted ids would reach a store in nearly sorted order, which spares it most of its
// compactions, and each new one would lie outside the range of most files. These ids are spread as hashes are.
func newScattered(n int) *workload {
	w := &workload{ids: make([]uint32, n), rank: make([]int64, n)}
	for seq := range w.ids {
		// A product with an odd number can be undone, and so can the shift. Therefore no two inputs get the same id.
		id := uint32(seq) * 0x9e3779b1
		id ^= id >> 15
		w.ids[seq], w.rank[seq] = id*0x9e3779b1, 1
	}
	return w
}

// record makes input number seq for topic, keyed by its id: Kafka's default partitioner puts it where the worker wants it.
func (w *workload) record(topic string, seq int, sent time.Time) *kgo.Record {
	if w.topics > 0 {
		topic = topicOf(topic, int(w.ids[seq])%w.topics)
	}
	return &kgo.Record{Topic: topic, Key: []byte(record.ID(w.ids[seq])), Value: record.New(uint64(seq), sent)}
}

// produceAll writes the first n inputs as a backlog.
func (w *workload) produceAll(ctx context.Context, cl *kgo.Client, topic string, n int) error {
	return w.produce(ctx, cl, topic, 0, n)
}

// produce writes the inputs from..to as fast as the broker takes them.
func (w *workload) produce(ctx context.Context, cl *kgo.Client, topic string, from, to int) error {
	var first firstError
	now := time.Now()
	for seq := from; seq < to && ctx.Err() == nil; seq++ {
		input := w.record(topic, seq, now)
		if w.key != nil {
			input.Key = w.key(seq)
		}
		if w.timestamp != nil {
			input.Timestamp = w.timestamp(seq)
		}
		if w.value != nil {
			var err error
			if input.Value, err = w.value(uint64(seq)); err != nil {
				return fmt.Errorf("make input %d for %s: %w", seq, topic, err)
			}
		}
		cl.Produce(ctx, input, first.promise)
	}
	if err := cl.Flush(ctx); err != nil {
		return fmt.Errorf("write the backlog to %s: %w", topic, err)
	}
	if err := cmp.Or(first.get(), ctx.Err()); err != nil {
		return fmt.Errorf("write the backlog to %s: %w", topic, err)
	}
	return nil
}

// producePaced writes the inputs from..to at perSecond, each stamped with the time it was due: a producer that falls
// behind must not hide the wait.
func (w *workload) producePaced(ctx context.Context, cl *kgo.Client, topic string, from, to, perSecond int) error {
	var first firstError
	err := w.pace(ctx, from, to, perSecond, func(seq int, due time.Time) {
		cl.Produce(ctx, w.record(topic, seq, due), first.promise)
	})
	if err != nil {
		return err
	}
	if err := cl.Flush(ctx); err != nil {
		return fmt.Errorf("write to %s: %w", topic, err)
	}
	return first.get()
}

// pace hands in the inputs from..to at perSecond, each with the time it is due. hand must not wait.
func (w *workload) pace(ctx context.Context, from, to, perSecond int, hand func(seq int, due time.Time)) error {
	start := time.Now()
	for seq := from; seq < to; seq++ {
		due := start.Add(time.Duration(seq-from) * time.Second / time.Duration(perSecond))
		if wait := time.Until(due); wait > 0 {
			select {
			case <-time.After(wait + w.linger):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		hand(seq, due)
	}
	return nil
}
