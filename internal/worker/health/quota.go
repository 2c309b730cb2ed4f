package health

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

const (
	// throttledAfter is the level at which a quota becomes a problem. The level rises with the time in
	// which requests are held back, and falls half as fast in the rest. So it rises if they are held
	// back for more than a third of the time, and short pauses now and then never add up.
	throttledAfter = 3 * time.Second
	// suspectAfter is the level from which a quota explains a stall.
	suspectAfter = time.Second

	quotaAdvice = "Raise the quota of the workers' Kafka user or client id (kafka-configs.sh --describe shows it), or lower the load; nothing is lost meanwhile"
)

// Quotas notices that Kafka throttles the worker, and that the worker stands still because of it.
type Quotas struct {
	Cluster string // the application's, as in kafka.Throttle
	Log     *slog.Logger
	Seconds *prometheus.CounterVec // by kind of request

	lookedAt   time.Time
	throttling map[kafka.Throttle]*throttling
	progress   int64     // as Starved saw it last
	stillSince time.Time // since when it has not changed; zero if nothing waits
}

// throttling is the history of one kafka.Throttle.
type throttling struct {
	total, level time.Duration
	since        time.Time // when it became a problem; zero if it is none
	warnedAt     time.Time
}

// Look takes in the totals of kafka.Throttles.
func (q *Quotas) Look(now time.Time, totals map[kafka.Throttle]time.Duration) {
	if q.throttling == nil {
		q.throttling, q.lookedAt = map[kafka.Throttle]*throttling{}, now
	}
	passed := now.Sub(q.lookedAt)
	q.lookedAt = now
	for of, total := range totals {
		t := q.throttling[of]
		if t == nil {
			t = &throttling{}
			q.throttling[of] = t
		}
		held := total - t.total
		q.Seconds.WithLabelValues(of.Requests).Add(held.Seconds())
		t.total, t.level = total, min(max(t.level+held-max(passed-held, 0)/2, 0), throttledAfter)
		switch {
		case t.level == throttledAfter && t.since.IsZero():
			t.since = now
		case t.level == 0 && !t.since.IsZero():
			if !t.warnedAt.Before(t.since) {
				q.Log.Info("Kafka no longer throttles the worker", "requests", of.Requests, "after", now.Sub(t.since).Round(time.Millisecond))
			}
			t.since = time.Time{}
		}
		if !t.since.IsZero() && now.Sub(t.warnedAt) >= LogWaitEvery {
			t.warnedAt = now
			q.Log.Warn("Kafka throttles the worker", "why", q.describe(of), "help", quotaAdvice)
		}
	}
}

// describe names the quotas that can be the cause, because the broker does not say which it is.
func (q *Quotas) describe(of kafka.Throttle) string {
	who := "Kafka"
	if of.Cluster != q.Cluster {
		who = "Kafka at " + of.Cluster
	}
	switch of.Requests {
	case kafka.ProduceRequests:
		return who + " throttles writes because of a quota (producer_byte_rate or request_percentage)"
	case kafka.FetchRequests:
		return who + " throttles fetches because of a quota (consumer_byte_rate or request_percentage)"
	}
	return who + " throttles requests because of a quota (request_percentage)"
}

func (q *Quotas) reasons(is func(kafka.Throttle, *throttling) bool) (all []string) {
	for of, t := range q.throttling {
		if is(of, t) {
			all = append(all, q.describe(of))
		}
	}
	slices.Sort(all)
	return all
}

// StallReasons returns the quotas that a commit or a take-over waits for. Only a take-over fetches.
func (q *Quotas) StallReasons(takesOver bool) []string {
	return q.reasons(func(of kafka.Throttle, t *throttling) bool {
		return of.Cluster == q.Cluster && t.level >= suspectAfter && (takesOver || of.Requests != kafka.FetchRequests)
	})
}

func holdsReading(of kafka.Throttle, t *throttling) bool {
	return of.Requests != kafka.ProduceRequests && !t.since.IsZero()
}

// HoldsReading reports whether a quota that delays fetches is among the hindrances.
func (q *Quotas) HoldsReading() bool { return len(q.reasons(holdsReading)) > 0 }

// Starved returns the reason for readiness if a quota has kept the worker from all its input for long,
// or "". Stall does not see that: a throttled fetch is empty, so there is nothing to commit. The
// function work returns a number that changes with any progress, and whether records wait to be read.
func (q *Quotas) Starved(work func() (progress int64, unread bool)) string {
	why := q.reasons(holdsReading)
	if len(why) == 0 {
		q.stillSince = time.Time{}
		return ""
	}
	if progress, unread := work(); progress != q.progress || !unread || q.stillSince.IsZero() {
		q.progress, q.stillSince = progress, q.lookedAt
	}
	if q.lookedAt.Sub(q.stillSince) < control.LongWait {
		return ""
	}
	return "no record is read: " + strings.Join(why, "; ")
}

// Hindrances has one entry if any quota is a problem.
func (q *Quotas) Hindrances(worker string) []control.Hindrance {
	why := q.reasons(func(_ kafka.Throttle, t *throttling) bool { return !t.since.IsZero() })
	if len(why) == 0 {
		return nil
	}
	since := q.lookedAt
	for _, t := range q.throttling {
		if !t.since.IsZero() && t.since.Before(since) {
			since = t.since
		}
	}
	return []control.Hindrance{{
		Kind: control.HindranceThrottled, What: "worker " + worker + " is throttled by a quota of Kafka",
		Why: strings.Join(why, "; "), Since: &since, Advice: quotaAdvice,
	}}
}
