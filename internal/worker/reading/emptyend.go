package reading

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Compaction can remove the last records of a log, and leave their batch. The client passes over such
// offsets and tells nobody. The source's position would stay below the end for good: timers would wait
// for it, and the group would have a lag. So a second goroutine looks at the log of a source that stands
// still below its end. It has its own client, because the reader's connections are held by long polls.

const (
	// emptyEndAfter is how long a source stands still before its log is looked at.
	emptyEndAfter = 250 * time.Millisecond
	// busyEmptyEndAfter replaces emptyEndAfter while the source probably waits behind other sources.
	busyEmptyEndAfter = 5 * time.Second
)

// endWatch is what a feed has for that goroutine.
type endWatch struct {
	short atomic.Bool  // the log may have offsets behind next
	next  atomic.Int64 // a copy of Feed.next

	// The watching goroutine's.
	stands int64     // the value of next that was seen last
	since  time.Time // when the wait at that offset began
	looked bool      // the log has a record at that offset, or ends there
}

// emptyEnd is a range of a source's log that has no records.
type emptyEnd struct {
	feed   *Feed
	from   int64
	to     cluster.Position
	stable int64
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead. It is the only sign of a batch without records.
func (r *reader) OnFetchBatchRead(_ kgo.BrokerMetadata, topic string, partition int32, _ kgo.FetchBatchMetrics) {
	if f := r.feed(module.TopicPartition{Topic: r.cluster.SourceName(topic), Partition: partition}); f != nil {
		r.noteShort(f, true)
	}
}

// noteShort notes whether the log of a source may go on behind what was decoded.
func (r *reader) noteShort(f *Feed, short bool) {
	if was := f.end.short.Swap(short); short && !was {
		select {
		case r.becameShort <- struct{}{}:
		default:
		}
	}
}

// watchEnds looks for empty ends until ctx is done. It sleeps while all sources are at their ends.
func (r *reader) watchEnds(ctx context.Context) {
	for {
		select {
		case <-r.becameShort:
			r.watchShortFeeds(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (r *reader) watchShortFeeds(ctx context.Context) {
	var client *kgo.Client
	for backoff.Sleep(ctx, emptyEndAfter) {
		r.mu.RLock()
		feeds := slices.DeleteFunc(slices.Collect(maps.Values(r.feeds)), func(f *Feed) bool { return !f.end.short.Load() })
		r.mu.RUnlock()
		if len(feeds) == 0 {
			return
		}
		feeds = slices.DeleteFunc(feeds, func(f *Feed) bool { return !r.needsLook(f) })
		if len(feeds) == 0 {
			continue
		}
		if client == nil {
			var err error
			if client, err = r.cluster.Settings.Open(); err != nil {
				r.readers.Post(func() { r.readers.Fail(err) })
				return
			}
			defer client.Close()
		}
		r.findEmptyEnds(ctx, cluster.New(client), feeds)
	}
}

// needsLook reports whether a source has stood still for long enough at an offset that was not looked at.
func (r *reader) needsLook(f *Feed) bool {
	w := &f.end
	if next := w.next.Load(); next != w.stands || w.since.IsZero() || f.held.Load() {
		w.stands, w.since, w.looked = next, time.Now(), false
	}
	patience := emptyEndAfter
	if r.client.BufferedFetchRecords() > 0 {
		patience = busyEmptyEndAfter
	}
	return !w.looked && time.Since(w.since) >= patience
}

// findEmptyEnds looks at the logs of sources, and hands their empty ends to the reader's goroutine.
func (r *reader) findEmptyEnds(ctx context.Context, logs *cluster.Client, feeds []*Feed) {
	var found []emptyEnd
	for _, f := range feeds {
		to, stable, err := logs.SkipEmpty(ctx, r.cluster.TopicName(f.Source.Topic), f.Source.Partition, f.end.stands)
		if err != nil { // the reader's own fetches report what is wrong with the partition
			f.end.since = time.Now().Add(busyEmptyEndAfter)
			continue
		}
		f.end.looked = true
		if to.Offset > f.end.stands && state.SameTopic(f.Source.TopicID, to.TopicID) {
			found = append(found, emptyEnd{f, f.end.stands, to, stable})
		}
	}
	if len(found) > 0 {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.emptyEnds = append(r.emptyEnds, found...)
		r.endPoll()
	}
}

// passEmptyEnds moves sources over the empty ends that were found, as a marker at the last offset would.
// It returns the context of the next polls, which is done when there are more.
func (r *reader) passEmptyEnds(ctx context.Context) (polling context.Context) {
	r.mu.Lock()
	ends := r.emptyEnds
	r.emptyEnds = nil
	polling, r.endPoll = context.WithCancel(ctx)
	r.mu.Unlock()
	for _, e := range ends {
		if e.feed.next != e.from || r.changed || r.failed {
			continue
		}
		topic, partition := r.cluster.TopicName(e.feed.Source.Topic), e.feed.Source.Partition
		marker := &kgo.Record{Offset: e.to.Offset - 1, LeaderEpoch: e.to.Epoch, Attrs: kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Control: true})}
		b := r.decode(ctx, kgo.FetchTopicPartition{Topic: topic, FetchPartition: kgo.FetchPartition{
			Partition: partition, LastStableOffset: e.stable, Records: []*kgo.Record{marker},
		}})
		if b == nil || !r.hand(ctx, b) {
			break
		}
		r.setBack(topic, partition) // the client may not be there yet, and would compare an older offset with the log
	}
	return polling
}
