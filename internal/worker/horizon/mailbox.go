package horizon

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
)

// All functions share the mailbox, so the backlog of one would hold the timers of all. While a mailbox has a backlog, a second reader therefore finds out
// for which functions it has messages, and whether it has rows of tables.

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
	ends    map[int32]int64                       // how far each partition is known
	needed  map[int32]map[protocol.TypeName]int64 // the offset behind the last message for a function
	rows    map[int32]int64                       // the offset behind the last row of a table
}

// previews begins and ends the second reader of the mailboxes.
type previews struct {
	*assignment
	preview *preview // nil, unless a mailbox has a backlog
	off     bool     // by time, readers keep pace with the mailboxes
	moved   func(*task.Task, *task.Source, time.Time)
}

// readFor returns the offset below which a source has no unread message for some functions.
func (p *preview) readFor(s *task.Source, wanted func(protocol.TypeName) bool) int64 {
	if p == nil || s.Ingress {
		return s.Next()
	}
	for fn, end := range p.needed[s.Partition] {
		if end > s.Next() && wanted(fn) {
			return s.Next()
		}
	}
	return max(s.Next(), p.ends[s.Partition])
}

// beginPreview does so if one of the worker's mailboxes has a backlog.
func (ps *previews) beginPreview(throttled map[*task.Source]bool) {
	if ps.preview != nil || ps.off {
		return
	}
	var mailboxes []*task.Source
	for _, t := range ps.tasks {
		mailboxes = append(mailboxes, ps.mailboxOf(t))
	}
	if !slices.ContainsFunc(mailboxes, func(s *task.Source) bool { return throttled[s] || s.Behind > mailboxBacklog }) {
		return
	}
	p := &preview{began: ps.now, sources: mailboxes, ends: map[int32]int64{}, needed: map[int32]map[protocol.TypeName]int64{}, rows: map[int32]int64{}}
	for _, s := range mailboxes {
		p.ends[s.Partition], p.needed[s.Partition] = s.Next(), map[protocol.TypeName]int64{}
	}
	p.stop = ps.Readers.PreviewMailboxes(p.ends, func(found reading.Preview) {
		if ps.preview == p {
			ps.previewed(found)
		}
	})
	ps.preview = p
}

func (ps *previews) previewed(found reading.Preview) {
	p, at := ps.preview, found.Partition
	p.ends[at], p.rows[at] = found.End, max(p.rows[at], found.RowsEnd)
	for fn, offset := range found.Last {
		if _, named := ps.laneOf[fn]; !named { // functions may make names up
			fn = protocol.TypeName{}
		}
		p.needed[at][fn] = max(p.needed[at][fn], offset+1)
	}
	i := slices.IndexFunc(p.sources, func(s *task.Source) bool { return s.Partition == at })
	ps.moved(ps.tasks[i], p.sources[i], time.Now())
}

// isOver reports whether the mailboxes' own reader has caught up.
func (p *preview) isOver(now time.Time) bool {
	return now.Sub(p.began) >= shortestPreview && !slices.ContainsFunc(p.sources, func(s *task.Source) bool { return s.Behind > 0 || s.Next() < p.ends[s.Partition] })
}

func (ps *previews) endPreview() {
	if ps.preview != nil {
		ps.preview.stop()
		ps.preview = nil
	}
}
