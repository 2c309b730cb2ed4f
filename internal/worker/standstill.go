package worker

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
)

const (
	// standstillAfter is how long nothing may be committed, although something waits for it, before the worker is unready.
	standstillAfter = 3 * time.Second
	// inquireEvery is the pause between two looks at the topics while nothing is committed.
	inquireEvery = 3 * time.Second
	// inquiryTimeout bounds one look.
	inquiryTimeout = 5 * time.Second
)

// standstill watches whether transactions are committed, and whether the worker gets to its partitions. The client repeats what
// brokers refuse until the transaction's time is over, and a group that cannot be stored ends its members without a reason, so
// no error tells why; the state of the topics does.
type standstill struct {
	log         *slog.Logger
	uncommitted prometheus.Gauge // seconds
	changed     func()           // why has changed

	committing *commit.Transaction // the one of the last look
	since      time.Time           // begin of the first transaction that was not committed, zero: all is well
	fault      error               // of the last transaction that was not committed
	waiting    time.Time           // since when the worker waits for the group or for its partitions, zero: it does not
	inquired   time.Time
	inquiring  bool
	why        string // in the words of readiness; empty: all is well
}

// failed notes a transaction that was not committed.
func (s *standstill) failed(tx *commit.Transaction, err error) {
	if s.since.IsZero() {
		s.since = tx.CutAt
	}
	s.committing, s.fault = nil, err
}

// watchCommits notices that nothing is committed for a while, finds out why, and notices the next commit.
func (w *runningWorker) watchCommits() {
	s := &w.standstill
	var running *commit.Transaction
	if w.committing != nil {
		running = &w.committing.Transaction
	}
	s.look(w.now, running, len(w.partitions) > 0)
	waits := !w.end.stopping() && (w.owned.away != nil || len(w.takeovers.now) > 0)
	if !s.inquire(w.now, waits) {
		return
	}
	written := w.topics.WrittenBy(s.committing)
	w.background.run(func() {
		ctx, cancel := context.WithTimeout(w.background.ctx, inquiryTimeout)
		defer cancel()
		hindrance := w.hindrance(ctx, waits)
		found, err := topics.Unwritable(ctx, w.admin, written...)
		if hindrance != "" {
			found = append([]string{hindrance}, found...)
		}
		w.background.post(func() { s.found(found, err, w.committing == nil && !w.effects.any()) })
	})
}

// look takes in which transaction runs now, and whether the worker has partitions.
func (s *standstill) look(now time.Time, running *commit.Transaction, owns bool) {
	if s.committing != nil && s.committing != running { // what is over and did not fail is committed
		if s.why != "" {
			s.log.Info("transactions are committed again", "after", now.Sub(s.since).Round(time.Millisecond))
		}
		s.since, s.fault = time.Time{}, nil
		s.explain("", "")
	}
	s.committing = running
	if !owns { // what was not committed is gone with the partitions
		s.committing, s.since, s.fault = nil, time.Time{}, nil
	}
}

// inquire reports whether it is time to find out what the worker waits for. Waits says that it waits for the group or for
// its partitions.
func (s *standstill) inquire(now time.Time, waits bool) bool {
	since := s.stuckSince(now, waits)
	if since.IsZero() {
		s.explain("", "")
		return false
	}
	if now.Sub(since) < standstillAfter || s.inquiring || now.Sub(s.inquired) < inquireEvery {
		return false
	}
	s.inquiring, s.inquired = true, now
	if s.waiting.IsZero() {
		s.since = since
	}
	return true
}

// stuckSince is when that began which the worker waits for; zero: it waits for nothing.
func (s *standstill) stuckSince(now time.Time, waits bool) time.Time {
	since := s.since
	if since.IsZero() && s.committing != nil {
		since = s.committing.CutAt
	}
	if !since.IsZero() {
		s.waiting = time.Time{}
		s.uncommitted.Set(now.Sub(since).Seconds())
		return since
	}
	s.uncommitted.Set(0)
	if !waits {
		s.waiting = time.Time{}
	} else if s.waiting.IsZero() {
		s.waiting = now
	}
	return s.waiting
}

// found tells readiness and the log what an inquiry has found. Idle says that there is nothing to commit by now.
func (s *standstill) found(unwritable []string, err error, idle bool) {
	s.inquiring = false
	reason := strings.Join(unwritable, "; ")
	switch {
	case s.since.IsZero() && s.waiting.IsZero(): // it goes on meanwhile
		s.explain("", "")
		return
	case s.since.IsZero(): // a long restore or a broker that is away needs no other reason
		s.explain("partitions are not taken over yet", reason)
		return
	case reason == "" && idle: // what was not committed waits for its functions, or is another worker's now
		s.since, s.fault = time.Time{}, nil
		s.explain("", "")
		return
	}
	if reason == "" && s.fault != nil && !errors.Is(s.fault, context.DeadlineExceeded) {
		reason = s.fault.Error()
	}
	if reason == "" && err != nil {
		reason = "the brokers do not report why: " + err.Error()
	}
	s.explain("no transaction is committed", cmp.Or(reason, "the brokers do not acknowledge it, though every partition has enough replicas in sync"))
}

// explain tells readiness and the log what does not go on and why; without a reason all is well.
func (s *standstill) explain(what, reason string) {
	why := ""
	if reason != "" {
		why = what + ": " + reason
	}
	if why == s.why {
		return
	}
	s.why = why
	if why != "" {
		s.log.Warn(what, "why", reason)
	}
	s.changed()
}
