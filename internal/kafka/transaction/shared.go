package transaction

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file lets one request confirm the markers of two commits. The proof is the usual one: a last
// stable offset behind the commit's records. What is not proven here is left to AwaitMarkers.

// sharePatience is how long the look at a commit waits for the look at the next one. A missing
// marker is noticed that much later.
const sharePatience = 250 * time.Millisecond

// sharedLooks is where the marker checks of a worker's transactional ids meet.
type sharedLooks struct {
	waiting chan waitingLook // has no buffer, so that a check can stop waiting
	busy    atomic.Bool      // a transaction has begun since the last commit
}

// waitingLook asks the check of the other id for the last stable offsets of some partitions.
type waitingLook struct {
	logs   []cluster.Log
	stable chan map[module.TopicPartition]int64 // has room for the answer
}

// share asks for both ids if the other id's check waits, and otherwise waits for that check. A busy
// worker does neither, because it needs the id again as soon as the running transaction ends.
func (c *markerCheck) share(ctx context.Context, p *Producer) {
	shared := &p.Finisher.shared
	if shared.busy.Load() || p.Finisher.checkDescribed(ctx) != nil {
		return
	}
	logs := p.unconfirmed()
	var stable map[module.TopicPartition]int64
	select {
	case other := <-shared.waiting:
		stable = p.leaders.StableOffsets(ctx, append(withLeadersOf(logs, other.logs), logs...))
		other.stable <- stable
	default:
		stable = c.awaitOther(ctx, shared.waiting, logs)
	}
	maps.DeleteFunc(p.scope.written, func(at module.TopicPartition, last int64) bool { return stable[at] > last })
}

// withLeadersOf returns those of the other logs whose leaders are asked anyway. A further leader
// would save no request, and could be slow.
func withLeadersOf(own, other []cluster.Log) []cluster.Log {
	asked := map[int32]bool{}
	for _, l := range own {
		asked[l.Leader] = true
	}
	return slices.DeleteFunc(slices.Clone(other), func(l cluster.Log) bool { return !asked[l.Leader] })
}

// awaitOther returns the last stable offsets that the other id's check has got, or nil if they do
// not come in time.
func (c *markerCheck) awaitOther(ctx context.Context, waiting chan<- waitingLook, logs []cluster.Log) map[module.TopicPartition]int64 {
	ctx, cancel := context.WithTimeout(ctx, sharePatience)
	defer cancel()
	look := waitingLook{logs: logs, stable: make(chan map[module.TopicPartition]int64, 1)}
	for {
		select {
		case waiting <- look:
			waiting = nil
		case stable := <-look.stable:
			return stable
		case <-c.wanted:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}
