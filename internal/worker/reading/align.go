package reading

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// With backlogOrder: time, the records that are read beyond the watermark wait in the reorder buffers
// of any worker. So a partition pauses when it has read its share of them. The partition that is
// furthest behind sets the watermark and has nothing beyond it, so workers cannot deadlock.

const (
	// aheadShare is the part of the read budget that all partitions together may read beyond the
	// watermark.
	aheadShare = 2
	// batchesAtPause is how many batches of a partition may still come when its share is nearly used:
	// one in the loop, two in the channel, and one in the reader. Together they make one more share.
	batchesAtPause = 4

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

// leastWeight is what a message counts for at least, because a buffer also bounds the number of its
// messages, and all records may be for one address.
func (rs *Readers) leastWeight() int64 { return rs.Budget.Limit() / task.MostBuffered }

func (rs *Readers) isAheadOfTime(f *Feed, part float64) bool {
	return float64(f.Source.Ahead()) > part*float64(rs.mostAhead.Load())
}

// holdForTime counts a batch, and pauses its source if need be. A wait for memory is not enough,
// because the reader ends that by itself.
func (rs *Readers) holdForTime(b *Batch) {
	f := b.Feed
	f.Source.NoteBatch(max(b.weight(), rs.leastWeight()*int64(len(b.Envelopes))))
	if !f.paused && rs.isAheadOfTime(f, 1) {
		rs.holdFor(f, AheadOfTime, true)
	}
}

// Realign lets the sources go on that the watermark has come near to. It is given the number of
// partitions that all ingress topics have.
func (rs *Readers) Realign(partitions int) {
	rs.shareAhead(partitions)
	rs.checkWindows()
	for f := range rs.ingresses() {
		if f.waits == AheadOfTime && !rs.isAheadOfTime(f, continueBelow) {
			rs.holdFor(f, rs.mustWait(f, 1), f.reader.mixed())
			rs.regulate(f.reader)
		}
	}
}

// checkWindows ends all gathering while a source is nearly at its limit, be it a mailbox. Every
// watermark would wait for that source, and the source for the calls.
func (rs *Readers) checkWindows() {
	rs.windowTight = false
	for f := range rs.Feeds() {
		rs.windowTight = rs.windowTight || rs.nearlyWaits(f.Source)
	}
}

// mayHoldWatermarks reports whether a watermark may wait for the messages of one of some functions.
func (rs *Readers) mayHoldWatermarks(functions []protocol.TypeName) bool {
	meant := func(fn protocol.TypeName) bool { return slices.Contains(functions, fn) }
	return slices.ContainsFunc(rs.Module.Ingresses, func(in module.Ingress) bool {
		return slices.ContainsFunc(in.Topics, func(t module.IngressTopic) bool {
			return len(t.Reaches) > 0 && slices.ContainsFunc(slices.Concat(Targets(&in, &t), t.Reaches), meant)
		})
	})
}

// FansOut reports whether a record of the source may have several messages.
func (f *Feed) FansOut() bool { return !f.IsMailbox() && (f.routed || len(f.targets) != 1) }
