package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

const (
	// readFetchBytes is what a broker sends at once. The client unpacks all of it, and small records then need many times as much memory.
	readFetchBytes = 1 << 20
	readRecords    = 20_000
	readWait       = 100 * time.Millisecond

	// silence is after how long without a record it is asked whether there are any left: a consumer does not tell that it has got
	// past offsets that have none.
	silence = 2 * time.Second
	// readPatience is how long a read goes on without getting any further.
	readPatience = 2 * time.Minute
	// slowFetch is after how long without a record a broker is asked for less at once: the client does not wait that long for an
	// answer, and asks for the same again. Over the slowest link it is leastFetchBytes.
	slowFetch       = 15 * time.Second
	leastFetchBytes = 16 << 10

	// electionTime is more than brokers need to choose another leader for a partition, and electionPause lies between two looks.
	electionTime  = 30 * time.Second
	electionPause = 100 * time.Millisecond
)

// Span is a range of offsets; both ends belong to it.
type Span struct{ From, Last int64 }

// Spans are what there is to read of a topic: from its first offset, or a later one that is given, to its last committed one. It waits
// while a partition gets another leader.
func (a *Application) Spans(ctx context.Context, topic string, partitions int32, from map[int32]int64) (map[int32]Span, error) {
	return a.spansTo(ctx, a.Adm.ListCommittedOffsets, topic, partitions, from)
}

// listEnds lists the offsets before which spans end.
type listEnds func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error)

func (a *Application) spansTo(ctx context.Context, list listEnds, topic string, partitions int32, from map[int32]int64) (map[int32]Span, error) {
	for began := time.Now(); ; {
		spans, err := a.spansNow(ctx, list, topic, partitions, from)
		electing := errors.Is(err, kerr.LeaderNotAvailable) || errors.Is(err, kerr.NotLeaderForPartition)
		if !electing || time.Since(began) > electionTime || !backoff.Sleep(ctx, electionPause) {
			return spans, err
		}
	}
}

func (a *Application) spansNow(ctx context.Context, list listEnds, topic string, partitions int32, from map[int32]int64) (map[int32]Span, error) {
	starts, err := a.Adm.ListStartOffsets(ctx, topic)
	if err == nil {
		err = starts.Error()
	}
	var ends kadm.ListedOffsets
	if err == nil {
		ends, err = list(ctx, topic)
	}
	if err = cmp.Or(err, ends.Error()); err != nil {
		return nil, fmt.Errorf("list the offsets of %s: %w", topic, err)
	}
	spans := map[int32]Span{}
	for p := range partitions {
		start, is := starts.Lookup(topic, p)
		end, also := ends.Lookup(topic, p)
		if !is || !also {
			return nil, fmt.Errorf("list the offsets of %s: partition %d is missing", topic, p)
		}
		spans[p] = Span{max(start.Offset, from[p]), end.Offset - 1}
	}
	return spans, nil
}

// Records gives the committed records of the spans, in the order of each partition. It ends when all of them were read, or fails: that
// no records come says nothing, since the broker may be slow, or the client above its quota.
func (a *Application) Records(ctx context.Context, topic string, spans map[int32]Span, take func(p int32, records []*kgo.Record) error) error {
	return a.read(ctx, kgo.ReadCommitted(), topic, spans, take)
}

// errMatched ends the read of MayHave.
var errMatched = errors.New("a record matches")

// MayHave reports whether any record of a topic matches, committed or not. It also reads open
// transactions and what lies behind them, so it need not wait for their end.
func (a *Application) MayHave(ctx context.Context, topic string, partitions int32, phase string, matches func(*kgo.Record) bool) (bool, error) {
	spans, err := a.spansTo(ctx, a.Adm.ListEndOffsets, topic, partitions, nil)
	if err != nil {
		return false, err
	}
	total := int64(0)
	for _, s := range spans {
		total += max(s.Last-s.From+1, 0)
	}
	a.Meter.Phase(phase, total)
	err = a.read(ctx, kgo.ReadUncommitted(), topic, spans, func(_ int32, records []*kgo.Record) error {
		if slices.ContainsFunc(records, matches) {
			return errMatched
		}
		return nil
	})
	if errors.Is(err, errMatched) {
		return true, nil
	}
	return false, err
}

func (a *Application) read(ctx context.Context, level kgo.IsolationLevel, topic string, spans map[int32]Span, take func(int32, []*kgo.Record) error) error {
	r := &reading{Application: a, topic: topic, take: take, left: map[int32]Span{}, bytes: readFetchBytes, budget: kafka.NewFetchBudget()}
	start := map[int32]kgo.Offset{}
	for p, s := range spans {
		if s.Last >= s.From {
			start[p], r.left[p] = kgo.NewOffset().At(s.From), s
		}
	}
	if len(r.left) == 0 {
		return nil
	}
	client, err := a.reading.Open(
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: start}), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchIsolationLevel(level), kgo.KeepControlRecords(),
		kgo.FetchMaxBytes(readFetchBytes), kgo.FetchMaxPartitionBytes(readFetchBytes),
		kgo.WithContext(kafka.WithFetchBudget(context.Background(), r.budget)),
	)
	if err != nil {
		return err
	}
	defer client.Close()
	r.client, r.moved, r.asked = client, time.Now(), time.Now()
	for len(r.left) > 0 {
		if err := r.poll(ctx); err != nil {
			return err
		}
	}
	return nil
}

// reading is one call of read.
type reading struct {
	*Application
	topic  string
	take   func(p int32, records []*kgo.Record) error
	client *kgo.Client
	budget *kafka.FetchBudget

	left  map[int32]Span // what is still to be read
	moved time.Time      // when that last became less
	asked time.Time      // when it was last asked whether there is anything
	fault error          // the last one that may pass

	bytes   int32 // that a broker sends at once
	resized time.Time
}

func (r *reading) poll(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, readWait)
	fetches := r.client.PollRecords(wait, readRecords)
	cancel()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := r.faults(ctx, fetches); err != nil {
		return err
	}
	if err := r.takeFetches(fetches); err != nil {
		return err
	}
	if fetches.NumRecords() > 0 {
		r.moved, r.asked = time.Now(), time.Now()
		r.resize(r.bytes + r.bytes/8)
		return nil
	}
	if time.Since(r.asked) < silence {
		return nil
	}
	return r.look(ctx)
}

// takeFetches hands on what a poll gave, and forgets the partitions that are read to their last offset.
func (r *reading) takeFetches(fetches kgo.Fetches) (err error) {
	r.Meter.Add(0) // shows that nothing comes
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		span, wanted := r.left[p.Partition]
		if !wanted || err != nil || len(p.Records) == 0 {
			return
		}
		records := p.Records[:0]
		for _, record := range p.Records {
			if r.Seen != nil && record.Offset <= span.Last {
				r.Seen(record)
			}
			if record.Offset <= span.Last && !record.Attrs.IsControl() {
				records = append(records, record)
			}
			span.From = record.Offset + 1
		}
		r.keep(p.Partition, span)
		if len(records) > 0 {
			err = r.take(p.Partition, records)
		}
		r.Meter.Add(int64(len(records)))
	})
	return err
}

// keep notes what is left of a partition.
func (r *reading) keep(p int32, span Span) {
	r.left[p] = span
	if span.From > span.Last {
		delete(r.left, p)
	}
}

// look asks whether there is anything left to read, since nothing comes.
func (r *reading) look(ctx context.Context) error {
	for _, p := range slices.Sorted(maps.Keys(r.left)) {
		if r.client.BufferedFetchRecords() > 0 {
			break
		}
		span := r.left[p]
		within, cancel := context.WithTimeout(ctx, r.patience)
		empty, err := cluster.New(r.Admin).Empty(within, r.topic, p, span.From, span.Last)
		cancel()
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case lasting(err):
			return err
		case err != nil:
			r.fault = err
		case empty:
			delete(r.left, p)
			r.moved = time.Now()
		case time.Since(r.moved) > slowFetch && time.Since(r.resized) > slowFetch:
			r.resize(r.bytes / 2)
		}
		r.Meter.Add(0)
		if time.Since(r.moved) > r.patience {
			return r.stuck(p, span)
		}
	}
	r.asked = time.Now()
	return nil
}

// resize changes how much a broker sends at once.
func (r *reading) resize(bytes int32) {
	bytes = min(max(bytes, leastFetchBytes), readFetchBytes)
	if bytes != r.bytes {
		r.bytes, r.resized = bytes, time.Now()
		r.budget.SetLargestFetch(bytes)
	}
}

// stuck is the error of a read that does not get any further.
func (r *reading) stuck(p int32, span Span) error {
	err := fmt.Errorf("read %s partition %d: no record has come for %s, and those from offset %d to %d are missing: "+
		"look at the brokers, the network and the client's quota, and run it again",
		r.topic, p, r.patience, span.From, span.Last)
	if r.fault != nil {
		err = fmt.Errorf("%w: %w", err, r.fault)
	}
	return err
}

// faults gives one that does not pass by itself.
func (r *reading) faults(ctx context.Context, fetches kgo.Fetches) (fault error) {
	fetches.EachError(func(_ string, p int32, err error) {
		if errors.Is(err, context.DeadlineExceeded) { // of the poll
			return
		}
		err = fmt.Errorf("read %s partition %d: %w", r.topic, p, err)
		r.fault = err
		if lasting(err) && !r.fromStaleBroker(ctx, p, err) {
			fault = err
		}
	})
	return fault
}

// fromStaleBroker reports whether an offset is out of range only at a stale broker, which the client then leaves.
func (r *reading) fromStaleBroker(ctx context.Context, p int32, fault error) bool {
	span, wanted := r.left[p]
	if !wanted || !errors.Is(fault, kerr.OffsetOutOfRange) {
		return false
	}
	in, err := cluster.InRange(ctx, r.client, r.topic, p, cluster.Position{Offset: span.From})
	return err == nil && in
}

// lasting tells whether an error does not pass by itself.
func lasting(err error) bool {
	var answer *kerr.Error
	var lost *kgo.ErrDataLoss
	return errors.As(err, &lost) || errors.As(err, &answer) && !answer.Retriable
}

// Replay reads a changelog into a store.
func (a *Application) Replay(ctx context.Context, store *state.Store, topic, phase string, spans map[int32]Span) error {
	replays, total := map[int32]*changelog.Replay{}, int64(0)
	for p, s := range spans {
		replays[p] = changelog.NewReplay(store, p, [16]byte{}, s.From, math.MaxInt64)
		total += max(s.Last-s.From+1, 0)
	}
	a.Meter.Phase(phase, total)
	defer a.Meter.Say()
	err := a.Records(ctx, topic, spans, func(p int32, records []*kgo.Record) error {
		_, err := replays[p].Records(records, time.Now())
		return err
	})
	if err == nil {
		a.Meter.Now.Total = a.Meter.Now.Done // the others were markers, and records that Kafka has removed
	}
	return err
}
