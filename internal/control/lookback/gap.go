package lookback

import (
	"errors"
	"fmt"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// between returns the gap between two neighbouring pages, nil if none of the calls is missing that a query is about. The earlier page is nil
// at the beginning of the partition, the later one at its end.
func (p *partition) between(q *control.CallQuery, earlier, later *page) *control.Gap {
	kind, reason := p.missing(q, earlier, later)
	if kind == "" {
		return nil
	}
	g := p.gap(kind, reason)
	if earlier != nil {
		g.From = new(earlier.time.UTC())
	}
	switch {
	case later == nil:
	case later.err == nil && unselected(&later.Selection, q) == "": // what is missing lies before its calls
		g.To = new(later.began.UTC())
	default:
		g.To = new(later.time.UTC())
	}
	if g.From != nil && g.To != nil && g.To.Before(*g.From) { // by the clocks of two workers
		g.From, g.To = g.To, g.From
	}
	return g
}

func (p *partition) gap(kind control.GapKind, reason string) *control.Gap {
	return &control.Gap{Kind: kind, Reason: reason, Partitions: []int32{p.id}}
}

// missing says why calls are missing between two pages; the kind is empty if none is.
func (p *partition) missing(q *control.CallQuery, earlier, later *page) (kind control.GapKind, reason string) {
	switch {
	case later == nil && p.cut:
		return control.GapUncommitted, "a transaction has not ended yet; ask again in a moment"
	case earlier == nil && later == nil:
		return control.GapBeginning, "nothing was recorded, or all of it is deleted"
	case later.flaw() != "":
		return control.GapUnreadable, later.flaw()
	case earlier == nil:
		return control.GapBeginning, beginning
	case earlier.flaw() != "":
		return control.GapUnreadable, earlier.flaw()
	case later == nil:
		if stamp, recorded := p.behind(p.id, earlier.Page); !recorded {
			return control.GapNotRecorded, notRecorded(stamp)
		}
	case !later.Follows(earlier.Page):
		return control.GapNotRecorded, notRecorded(later.Before)
	}
	reason = unselected(&earlier.Selection, q)
	if reason == "" && later != nil {
		reason = unselected(&later.Selection, q)
	}
	if reason != "" {
		return control.GapNotSelected, reason
	}
	return "", ""
}

const beginning = "the recording had not begun, or is deleted"

// flaw says why a page cannot be read; empty: it can, or there is none.
func (p *page) flaw() string {
	if p == nil || p.err == nil {
		return ""
	}
	return unreadable(p.err)
}

func unreadable(err error) string {
	if errors.Is(err, protocol.ErrNewer) {
		return "a newer version has recorded these calls; ask a worker of that version"
	}
	return "the recorded calls are damaged, or another program has written to their topic"
}

func notRecorded(s recording.Stamp) string {
	worker, _, named := strings.Cut(s.Transaction, "/")
	switch {
	case s.Run != "":
		return "calls were recorded, but are not in the topic"
	case named:
		return fmt.Sprintf("worker %s did not record", wording.Cut(worker, 200))
	}
	return "a worker did not record, or the group's offsets were changed"
}

// unselected says why a selection lacks calls that a query is about; empty: it has them all. A query for all functions is one for all that
// are recorded.
func unselected(s *recording.Selection, q *control.CallQuery) string {
	switch {
	case q.Function != protocol.TypeName{} && !s.HasFunction(q.Function):
		return fmt.Sprintf("%s was not among the recorded functions", q.Function)
	case q.ID != nil && !s.Share.Has(*q.ID):
		return fmt.Sprintf("the id was not among the %s that were recorded", s.Share)
	case s.FailedOnly && q.Outcome != recording.Failed && q.Outcome != recording.GivenUp:
		return "only failed calls were recorded"
	case q.ID == nil && s.Share < module.AllIDs:
		return fmt.Sprintf("only %s of the ids were recorded", s.Share)
	}
	return ""
}
