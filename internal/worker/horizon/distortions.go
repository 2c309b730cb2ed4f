package horizon

import (
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// In each order, a backlog can give other results than live processing, although no message is late:
//
//	by arrival  a TTL or a delay counts from the clock, and so covers more records (lag.go)
//	by time     a request lets a TTL count from the clock (noteMovedTTL)
//	by time     a timeout counts from its old message, and leaves no time for the reply (timeouts.go)
//
// This file tells operators of these cases. Nothing here or in those files changes a result.

// distortion is one kind of note about one function.
type distortion struct {
	kind string
	way  // only a timeout has a sender

	period      task.Period
	lag         time.Duration // the longest one, of the message that has started period
	since, last time.Time
}

// distortions has the bounded list of those notes. They outlive a reset.
type distortions struct {
	*assignment
	list []*distortion
}

func (ds *distortions) note(kind string, w way, p task.Period, lag time.Duration) {
	ds.list = slices.DeleteFunc(ds.list, ds.isOver)
	switch i := slices.IndexFunc(ds.list, func(d *distortion) bool { return d.way == w && d.kind == kind }); {
	case i >= 0:
		d := ds.list[i]
		d.last = ds.now
		if lag > d.lag {
			d.period, d.lag = p, lag
		}
	case len(ds.list) < mostLateWays:
		d := &distortion{kind: kind, way: w, period: p, lag: lag, since: ds.now, last: ds.now}
		ds.list = append(ds.list, d)
		n := ds.describe(d)
		ds.Log.Warn("a backlog may give other results than live processing", "note", n.What, "reason", n.Why, "remedy", n.Advice)
	}
}

func (ds *distortions) isOver(d *distortion) bool {
	return ds.now.Sub(d.last) > lateShownFor || d.kind == control.NoteBacklogOrder && ds.statesOrder
}

func (ds *distortions) describe(d *distortion) control.Note {
	period := fmt.Sprintf("a delay of %v", d.period.Length.Round(time.Millisecond))
	if d.period.State != "" {
		period = fmt.Sprintf("the TTL of state %q, which is %v", d.period.State, d.period.Length)
	}
	n := control.Note{Kind: d.kind, Since: d.since, Why: fmt.Sprintf("a message was %v old when its call set %s. ", d.lag.Round(time.Second), period)}
	switch d.kind {
	case control.NoteBacklogOrder:
		n.What = fmt.Sprintf("%s has processed a backlog in the order of arrival", d.to)
		n.Why += "So later records may have come before a timer or an expiry that they follow in live processing"
		n.Advice = ds.adviser.onOrder(d.to)
	case control.NoteMovedTTL:
		n.What = fmt.Sprintf("requests of %s have moved a TTL in a backlog", d.to)
		n.Why += "The call also sent a request to a service, so the TTL counts from the clock, and the state outlasts the backlog"
		n.Advice = "Check the results. If the answer does not need the state, let another function send the request. " +
			"Or store the time of the message in the state, and compare later messages with it"
	default:
		n.What = fmt.Sprintf("timeouts of %s have come before replies of %s in a backlog", d.to, d.from)
		n.Why += "The delay counts from the time of the message, so the reply had less time than in live processing"
		n.Advice = ds.adviser.onEarlyTimeout(d.way)
	}
	return n
}

func (ds *distortions) notes() (list []control.Note) {
	ds.list = slices.DeleteFunc(ds.list, ds.isOver)
	for _, d := range ds.list {
		list = append(list, ds.describe(d))
	}
	return list
}

// noteMovedTTL is called for each answer that goes by time and has a request.
func (ds *distortions) noteMovedTTL(c *task.Call, e *task.Effects) {
	if c.Started.UnixMilli()-c.First <= task.LateFrom {
		return
	}
	if moved, by := c.MovedTTL(e); by > 0 {
		ds.note(control.NoteMovedTTL, way{to: c.Target.Type}, moved, by)
	}
}
