package health

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
)

const (
	// StallAfter is how long a worker may wait for a commit or for its partitions before it inquires why.
	StallAfter = 3 * time.Second
	// InquireEvery is the pause between two inquiries while the stall lasts.
	InquireEvery = 3 * time.Second
	// slowWrite is from when on a write to the store explains a stall. Restores and standbys make
	// short writes all the time, also while the brokers hold a commit up.
	slowWrite = time.Second
)

// Stall notices that a worker commits no transactions, or does not get to its partitions. No error tells why: the client repeats what brokers
// refuse until the transaction times out, and a group that cannot be stored drops its members without a reason. The state of the topics does
// tell, so Inquire says when to ask for it, and Found takes the answer.
type Stall struct {
	Log         *slog.Logger
	Uncommitted prometheus.Gauge // is set to the age in seconds of the oldest transaction that is not committed
	Changed     func()           // is called when the result of Why has changed

	StateDir   string
	WritingFor func() time.Duration // how long the store's current write has taken; 0: there is none

	committing       *commit.Transaction // as Look saw it last
	uncommittedSince time.Time           // the cut of the first transaction that was not committed; zero if commits go on
	lastErr          error               // of the last transaction that was not committed
	failedAt         time.Time           // the cut of that transaction
	waitingSince     time.Time           // since when the worker waits for the group or for its partitions; zero if it does not
	inquiredAt       time.Time
	inquiring        bool
	why              string
}

// Why returns the reason of the stall in the words of readiness, and when the stall began. The reason is empty if there is none to report.
func (s *Stall) Why() (why string, since time.Time) {
	if s.uncommittedSince.IsZero() {
		return s.why, s.waitingSince
	}
	return s.why, s.uncommittedSince
}

// Failed notes that tx was not committed. It must be called BEFORE the next Look, which takes any other transaction that has ended for committed.
func (s *Stall) Failed(tx *commit.Transaction, err error) {
	if s.uncommittedSince.IsZero() {
		s.uncommittedSince = tx.CutAt
	}
	s.committing, s.lastErr, s.failedAt = nil, err, tx.CutAt
}

// Look takes in which transaction is being committed now, if any, and whether the worker has partitions.
func (s *Stall) Look(now time.Time, committing *commit.Transaction, hasPartitions bool) {
	if s.committing != nil && s.committing != committing { // it has ended and did not fail
		if s.why != "" {
			s.Log.Info("transactions are committed again", "after", now.Sub(s.uncommittedSince).Round(time.Millisecond))
		}
		s.uncommittedSince, s.lastErr = time.Time{}, nil
		s.explain("", "")
	}
	s.committing = committing
	if !hasPartitions { // whatever was not committed is gone with the partitions
		s.committing, s.uncommittedSince, s.lastErr = nil, time.Time{}, nil
	}
}

// Inquire reports whether it is time to ask the brokers about the topics of tx, which may be nil. If so, the caller must pass the answer to Found.
// Waits says that the worker waits for the group or for its partitions.
func (s *Stall) Inquire(now time.Time, waits bool) (tx *commit.Transaction, due bool) {
	since := s.stuckSince(now, waits)
	if since.IsZero() {
		s.explain("", "")
		return nil, false
	}
	if now.Sub(since) < StallAfter || s.inquiring || now.Sub(s.inquiredAt) < InquireEvery {
		return nil, false
	}
	s.inquiring, s.inquiredAt = true, now
	if s.waitingSince.IsZero() {
		s.uncommittedSince = since
	}
	return s.committing, true
}

// stuckSince returns since when the worker waits for a commit, or else for its partitions. It returns zero if the worker waits for neither.
func (s *Stall) stuckSince(now time.Time, waits bool) time.Time {
	since := s.uncommittedSince
	if since.IsZero() && s.committing != nil {
		since = s.committing.CutAt
	}
	if !since.IsZero() {
		s.waitingSince = time.Time{}
		s.Uncommitted.Set(now.Sub(since).Seconds())
		return since
	}
	s.Uncommitted.Set(0)
	if !waits {
		s.waitingSince = time.Time{}
	} else if s.waitingSince.IsZero() {
		s.waitingSince = now
	}
	return s.waitingSince
}

// Found takes the result of an inquiry: the reasons that the brokers gave, or why they gave none. Idle says that there is nothing to commit by now.
func (s *Stall) Found(reasons []string, err error, idle bool) {
	s.inquiring = false
	if s.WritingFor() >= slowWrite { // The worker does not stop by itself: the disk may be only slow, and all workers may share it.
		reasons = append(reasons, "a write to the state folder "+s.StateDir+" waits for the disk, which hangs or is too slow: "+
			"if that lasts, stop this worker, so that others take its partitions over")
	}
	reason := strings.Join(reasons, "; ")
	idle = idle && s.inquiredAt.Sub(s.failedAt) > time.Second // between two transactions that fail at once there is nothing to commit either
	switch {
	case s.uncommittedSince.IsZero() && s.waitingSince.IsZero(): // the stall has ended meanwhile
		s.explain("", "")
		return
	case s.uncommittedSince.IsZero(): // a long restore or a broker that is away needs no other reason
		s.explain("partitions are not taken over yet", reason)
		return
	case reason == "" && idle: // the messages of the aborted transaction wait for their functions, or belong to another worker now
		s.uncommittedSince, s.lastErr = time.Time{}, nil
		s.explain("", "")
		return
	}
	if reason == "" && s.lastErr != nil && !errors.Is(s.lastErr, context.DeadlineExceeded) {
		reason = s.lastErr.Error()
	}
	if reason == "" && err != nil {
		reason = "the brokers do not report why: " + err.Error()
	}
	s.explain("no transaction is committed", cmp.Or(reason, "the brokers do not acknowledge it, though every partition has enough replicas in sync"))
}

// explain tells readiness and the log what does not go on, and why. An empty reason means that all is well.
func (s *Stall) explain(what, reason string) {
	why := ""
	if reason != "" {
		why = what + ": " + reason
	}
	if why == s.why {
		return
	}
	s.why = why
	if why != "" {
		s.Log.Warn(what, "why", reason)
	}
	s.Changed()
}
