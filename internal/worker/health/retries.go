package health

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

const (
	// retryGap is the longest pause between two failures of one run. It is longer than that between two rounds of any periodic job.
	retryGap = 90 * time.Second
	// minRetries is how many failures make a run that operators are told of.
	minRetries = 3
)

// Retries finds the jobs at which a worker fails again and again. Each job reports its failures to Note. Any goroutine may use Retries.
type Retries struct {
	mu   sync.Mutex
	runs map[string]retryRun // by job
}

// NewRetries returns a Retries that knows of no failure.
func NewRetries() *Retries { return &Retries{runs: map[string]retryRun{}} }

// retryRun is a series of failures of one job.
type retryRun struct {
	first, last time.Time
	longest     time.Duration // of the pauses between two failures
	nextLongest time.Duration
	count       int
	why         string
	independent bool
	urgent      bool
}

// Note takes in a failure that has just happened. It is the retried.Reporter of all parts of a worker.
func (r *Retries) Note(f retried.Failure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	run, now := r.runs[f.Job], time.Now()
	if f.First || now.Sub(run.last) > retryGap {
		run = retryRun{first: now, last: now}
	}
	pause := now.Sub(run.last)
	r.runs[f.Job] = retryRun{
		first: run.first, last: now, count: run.count + 1, why: publicCause(f), independent: f.Independent, urgent: f.Urgent,
		longest: max(run.longest, pause), nextLongest: max(run.nextLongest, min(run.longest, pause)),
	}
}

// publicCause keeps only the topic and Kafka's own words of a failure, because every role may see the hindrance.
func publicCause(f retried.Failure) string {
	var why []string
	if f.Topic != "" {
		why = append(why, "topic "+f.Topic)
	}
	if refusal, is := errors.AsType[*kerr.Error](f.Err); is {
		why = append(why, refusal.Error())
	}
	if f.ErrTopic != "" {
		why = append(why, "topic "+f.ErrTopic)
	}
	return strings.Join(why, ": ")
}

// over reports whether the next failure of the run is overdue. One pause that is far longer than
// all others lay between two outages, and says nothing about how often the job tries.
func (run retryRun) over(now time.Time) bool {
	pace := min(run.longest, max(2*run.nextLongest, control.LongWait))
	return now.Sub(run.last) > pace*3/2+time.Second
}

// Refused describes the runs that go on and whose reason is known, however short they are, or returns "". They may explain why a worker stalls.
func (r *Retries) Refused(now time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []string
	for _, job := range slices.Sorted(maps.Keys(r.runs)) {
		if run := r.runs[job]; run.why != "" && !run.independent && !run.over(now) && now.Sub(run.last) < InquireEvery {
			all = append(all, "the worker could not "+job+": "+run.why)
		}
	}
	return strings.Join(all, "; ")
}

// Hindrances lists the runs that have lasted, or are urgent.
func (r *Retries) Hindrances(worker string, now time.Time) (list []control.Hindrance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, job := range slices.Sorted(maps.Keys(r.runs)) {
		run := r.runs[job]
		if run.count < minRetries || !run.urgent && run.last.Sub(run.first) < control.LongWait || run.over(now) {
			continue
		}
		list = append(list, control.Hindrance{
			Kind: control.HindranceRetrying, What: "worker " + worker + " could not " + job + ", again and again", Why: run.why, Since: &run.first,
			Advice: "Find the error in the worker's log, and check topics and rights with statefun-kafka doctor; the worker tries again by itself",
		})
	}
	return list
}
