package reading

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// With backlogOrder: time, the records that are read beyond the watermark wait in the reorder buffers
// of any worker. So a partition pauses when it has read its share of them. The partition that is
// furthest behind sets the watermark and has nothing beyond it, so workers cannot deadlock.

const (
	// aheadShare is the part of the read budget that all partitions together may read beyond the
	// watermark. The batches that are under way at a pause may bring twice as much again.
	aheadShare = 4

	// A pause drops what the client has fetched ahead, and a partition that is resumed waits until the
	// fetch of the others is answered. So fetches are small and short.
	alignedFetchBytes = 256 << 10
	alignedFetchWait  = 50 * time.Millisecond
)

func (rs *Readers) byTime() bool {
	return rs.Module.Application.BacklogOrder == module.BacklogOrderTime
}

// shareAhead divides what may be read beyond the watermark among the partitions of all ingress topics.
func (rs *Readers) shareAhead(partitions int) {
	rs.mostAhead.Store(max(rs.Budget.Limit()/aheadShare/int64(max(partitions, 1)), 2))
}

func (rs *Readers) isAheadOfTime(f *Feed, part float64) bool {
	return float64(f.Source.Ahead()) > part*float64(rs.mostAhead.Load())
}

// holdForTime counts a batch, and pauses its source if need be. A wait for memory is not enough,
// because the reader ends that by itself.
func (rs *Readers) holdForTime(b *Batch) {
	f := b.Feed
	f.Source.NoteBatch(b.weight())
	if !f.paused && rs.isAheadOfTime(f, 1) {
		rs.holdFor(f, AheadOfTime, true)
	}
}

// Realign lets the sources go on that the watermark has come near to. It is given the number of
// partitions that all ingress topics have.
func (rs *Readers) Realign(partitions int) {
	rs.shareAhead(partitions)
	for f := range rs.ingresses() {
		if f.waits == AheadOfTime && !rs.isAheadOfTime(f, continueBelow) {
			rs.holdFor(f, rs.mustWait(f, 1), f.reader.mixed())
			rs.regulate(f.reader)
		}
	}
}

// FansOut reports whether a record of the source may have several messages.
func (f *Feed) FansOut() bool { return !f.IsMailbox() && (f.routed || len(f.targets) != 1) }
