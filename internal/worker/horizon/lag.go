package horizon

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
)

// If the module states no backlogOrder, this file finds the calls that set a TTL or a delay which is
// shorter than the lag of their message. An old time alone proves no lag: a producer's clock may be
// slow, a function may set a date in the past, and a loop of messages keeps the time of its first one.
// Both orders count from the clock in those cases.

const (
	// leastLag is the lag in milliseconds up to which nothing is reported, so that a restart or a
	// failover stays quiet also for short delays.
	leastLag = 60_000
	// firstFetch is how long after a reset the first records of a partition count as its backlog. A
	// reader tells nothing of a partition that has no records.
	firstFetch = 5 * time.Second
	// backdatedFor is how long old dates of timers prove nothing after a live call has set one.
	backdatedFor = 10 * time.Minute
)

// lags knows which old messages have really waited. It outlives a reset.
type lags struct {
	*assignment
	distortions *distortions

	inBacklog   bool      // the batch that is being read is part of a backlog
	backlogUpTo int64     // the latest time of a record or a timer that has waited for over leastLag
	backdatedAt time.Time // when a call without lag has last set a date before leastLag
}

// noteBatch is called before a task gets a batch of a source. The rows of a table do not count: the
// order of time lets their TTLs start by the clock at the first start too.
func (ls *lags) noteBatch(s *task.Source, now time.Time) {
	if s.Behind == 0 && (s.Time() != eventtime.None || now.Sub(ls.resetAt) > firstFetch) {
		s.BehindSince = now.UnixMilli()
	}
	ls.inBacklog = s.Ingress && now.UnixMilli()-s.BehindSince > leastLag && !slices.Contains(ls.tableTopics, s.Topic)
}

// noteRecord is called for each record of that batch, when it has got its time.
func (ls *lags) noteRecord(s *task.Source, nowMillis int64) {
	if ls.inBacklog && nowMillis-s.Time() > leastLag {
		ls.backlogUpTo = max(ls.backlogUpTo, s.Time())
	}
}

// answered is called for each answer. Without a backlog, it only compares times.
func (ls *lags) answered(c *task.Call, e *task.Effects) {
	started, lag := c.Started.UnixMilli(), time.Duration(0)
	if started-c.First > leastLag {
		lag = ls.lagOf(c)
	}
	if lag.Milliseconds() > leastLag {
		if p := c.ShortestPeriod(e); p.Length > 0 && p.Length < lag {
			ls.distortions.note(control.NoteBacklogOrder, way{to: c.Target.Type}, p, lag)
		}
		return
	}
	for i := range e.Delayed {
		if due := e.Delayed[i].Due; !due.IsZero() && started-due.UnixMilli() > leastLag {
			ls.backdatedAt = ls.now
		}
	}
}

// lagOf returns for how long the first message of a call is known to have waited. It is 0 for the calls
// that go by the clock in both orders: those of workflows, web requests and schedules.
func (ls *lags) lagOf(c *task.Call) time.Duration {
	_, isTimer := c.TimerDate(0)
	if c.First <= eventtime.Unknown || c.HasStateOf(workflow.JournalType) || !isTimer && c.Origin(0).Topic == "" && c.SenderOf(0) == nil {
		return 0
	}
	if isTimer && ls.now.Sub(ls.backdatedAt) > backdatedFor {
		ls.backlogUpTo = max(ls.backlogUpTo, c.First)
	}
	switch {
	case c.First <= ls.backlogUpTo:
		return c.Started.Sub(time.UnixMilli(c.First))
	case c.Retry: // Its own failures delay a message in live processing too.
		return 0
	}
	return c.Waited
}
