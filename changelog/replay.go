package changelog

import (
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A fetch is applied in batches of this size, so that a large one neither fills memory a second time nor makes a batch
// that Pebble would have to sort on its own.
const (
	batchRows  = 10_000
	batchBytes = 4 << 20
)

// Replay brings the store of one partition up to its barrier. Records is called by one goroutine; Report by any.
type Replay struct {
	store     *state.Store
	partition int32
	topicID   [16]byte
	barrier   int64
	from      int64
	now       func() time.Time

	caughtUpAt time.Time // when the store had last caught up before the replay; for a store that had nothing, when the replay began
	fill       state.Fill
	rows       []state.Row // of the batch being filled; kept for its capacity
	bytes      int64       // of them
	epoch      int32       // the leader epoch of the last record

	mu     sync.Mutex
	began  time.Time // zero until the first records come
	report Report
}

// NewReplay returns a replay of the records of one changelog partition, from an offset to the barrier at that offset.
// Where the store already stands higher than from, records below its position are skipped.
func NewReplay(store *state.Store, partition int32, topicID [16]byte, from, barrier int64) *Replay {
	r := &Replay{store: store, partition: partition, topicID: topicID, from: from, barrier: barrier, now: time.Now}
	r.report = Report{Next: from, Barrier: barrier, Done: from > barrier}
	return r
}

// Records applies fetched records, in the order of their offsets, and says whether the barrier is reached; records
// behind it are left alone. barrierTime becomes the partition's CaughtUpAt when the replay reaches the barrier.
func (r *Replay) Records(recs []*kgo.Record, barrierTime time.Time) (done bool, err error) {
	if err := r.begin(barrierTime); err != nil {
		return false, r.wrap(err)
	}
	r.rows, r.bytes = r.rows[:0], 0
	next, done := r.reached()
	for _, rec := range recs {
		if done {
			break
		}
		if rec.Offset < next {
			continue
		}
		if rec.Attrs.IsControl() {
			next = min(rec.Offset+1, r.barrier) // only a row ends the replay
			continue
		}
		row, err := Decode(rec)
		if err != nil {
			return false, r.wrap(err)
		}
		if rec.Partition != r.partition {
			return false, r.wrap(fmt.Errorf("a record of partition %d came along", rec.Partition))
		}
		r.rows = append(r.rows, row)
		r.bytes += int64(len(row.Key) + len(row.Value))
		r.epoch = max(rec.LeaderEpoch, 0)
		next, done = rec.Offset+1, rec.Offset >= r.barrier
		if done && rec.Timestamp.After(barrierTime) { // the store has caught up with the barrier, which may be the first record there is (Log.Began)
			barrierTime = rec.Timestamp
		}
		if done || len(r.rows) == batchRows || r.bytes >= batchBytes {
			if err := r.apply(next, done, barrierTime); err != nil {
				return false, r.wrap(err)
			}
		}
	}
	if applied, _ := r.reached(); next > applied {
		if err := r.apply(next, done, barrierTime); err != nil {
			return false, r.wrap(err)
		}
	}
	return done, nil
}

// begin looks, with the first records, where the store stands.
func (r *Replay) begin(barrierTime time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.began.IsZero() {
		return nil
	}
	pos, known, err := r.store.Position(r.partition)
	if err != nil {
		return err
	}
	if known && pos.Offset < r.from {
		return fmt.Errorf("the store stands at offset %d and the records begin at %d: wipe the partition, or begin at its position",
			pos.Offset, r.from)
	}
	r.caughtUpAt, r.fill = barrierTime, state.Fill{Began: barrierTime}
	if known {
		r.caughtUpAt, r.fill, r.report.Next = pos.CaughtUpAt, pos.Fill, pos.Offset
	}
	r.report.From = r.report.Next
	r.report.Done = r.report.Next > r.barrier
	r.began = r.now()
	return nil
}

func (r *Replay) reached() (next int64, done bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.report.Next, r.report.Done
}

// apply writes the batch. Only the batch that reaches the barrier moves the partition's CaughtUpAt.
func (r *Replay) apply(next int64, done bool, barrierTime time.Time) error {
	r.fill = counted(r.fill, r.rows)
	pos := state.Position{Offset: next, TopicID: r.topicID, CaughtUpAt: r.caughtUpAt, LeaderEpoch: r.epoch, Fill: r.fill}
	if done {
		pos.CaughtUpAt = barrierTime
	}
	err := r.store.Apply([]state.Change{{Partition: r.partition, Rows: r.rows, Position: pos}})
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Rows += int64(len(r.rows))
	r.report.Bytes += r.bytes
	r.report.Next, r.report.Done = next, done
	clear(r.rows) // they share the fetch's buffers
	r.rows, r.bytes = r.rows[:0], 0
	return nil
}

func (r *Replay) wrap(err error) error {
	return fmt.Errorf("replay the changelog of partition %d: %w", r.partition, err)
}

// counted adds rows to a fill, if one is under way.
func counted(fill state.Fill, rows []state.Row) state.Fill {
	if !fill.Began.IsZero() {
		fill.Rows += int64(len(rows))
	}
	return fill
}
