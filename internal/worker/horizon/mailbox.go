package horizon

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
)

// All functions share the mailbox, so the backlog of one would hold the timers of all. While a mailbox has a backlog, a second reader therefore finds out
// for which lanes it has messages.

const (
	// mailboxBacklog is how many unread messages make a backlog, if no limit has stopped the reading before.
	mailboxBacklog = 10_000
	// shortestPreview keeps a backlog that comes and goes from opening one client after the other.
	shortestPreview = 5 * time.Second
)

// preview has what is known of the unread messages in the worker's mailboxes.
type preview struct {
	began   time.Time
	stop    func()
	sources []*task.Source
	ends    map[int32]int64  // how far each partition is known
	needed  map[laneIn]int64 // the offset behind the last message for a lane
}

type laneIn struct {
	lane      *lane
	partition int32
}

// clears reports whether a mailbox has no unread message for a lane below an end.
func (p *preview) clears(l *lane, s *task.Source, end int64) bool {
	return p != nil && p.ends[s.Partition] >= end && s.Next() >= p.needed[laneIn{l, s.Partition}]
}

// beginPreview does so if a look has found a backlog in one of the worker's mailboxes.
func (g *Gate) beginPreview(mailboxes []goal, throttled map[*task.Source]bool) {
	isBehind := func(to goal) bool {
		s, _ := g.source(to.TopicPartition)
		return to.end != UnknownEnd && (throttled[s] || s.Behind && to.end-s.Next() > mailboxBacklog)
	}
	if g.preview != nil || g.processed != nil || !slices.ContainsFunc(mailboxes, isBehind) {
		return
	}
	p := &preview{began: g.now, ends: map[int32]int64{}, needed: map[laneIn]int64{}}
	for _, to := range mailboxes {
		s, _ := g.source(to.TopicPartition)
		p.sources, p.ends[s.Partition] = append(p.sources, s), s.Next()
	}
	p.stop = g.Preview(p.ends, func(found reading.Preview) {
		p.ends[found.Partition] = found.End
		for fn, offset := range found.Last {
			at := laneIn{g.lanes[g.Lane(fn)], found.Partition}
			p.needed[at] = max(p.needed[at], offset+1)
		}
	})
	g.preview = p
}

// isOver reports whether the mailboxes' own reader has caught up.
func (p *preview) isOver(now time.Time) bool {
	return now.Sub(p.began) >= shortestPreview && !slices.ContainsFunc(p.sources, func(s *task.Source) bool { return s.Behind || s.Next() < p.ends[s.Partition] })
}

func (g *Gate) endPreview() {
	if g.preview != nil {
		g.preview.stop()
		g.preview = nil
	}
}
