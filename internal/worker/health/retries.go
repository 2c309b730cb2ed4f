package health

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

const (
	// retryGap is the longest pause between two failures of one run. It is longer than that between two rounds of any periodic job.
	retryGap = 90 * time.Second
	// minRetries is how many failures make a run that operators are told of.
	minRetries = 3
)

// Retries finds the jobs at which a worker fails again and again. All parts of a worker log such a failure as "could not ..., trying again", so the log is
// the one place that knows them all. Any goroutine may use Retries.
type Retries struct {
	mu   sync.Mutex
	runs map[string]retryRun // by what could not be done
}

// NewRetries returns a Retries, and a handler that shows it each warning before next gets the line.
func NewRetries(next slog.Handler) (*Retries, slog.Handler) {
	r := &Retries{runs: map[string]retryRun{}}
	return r, retryHandler{next, r}
}

// retryRun is a series of failures of one kind.
type retryRun struct {
	first, last time.Time
	gap         time.Duration // the longest pause between two failures
	count       int
	why         string
}

// note takes in a warning. It keeps only Kafka's own words of the error, because every role may see the hindrance.
func (r *Retries) note(line *slog.Record) {
	what, again := strings.CutSuffix(line.Message, ", trying again")
	if !again || !strings.HasPrefix(what, "could not ") {
		return
	}
	var why []string
	line.Attrs(func(a slog.Attr) bool {
		var refusal *kerr.Error
		if err, is := a.Value.Any().(error); is && errors.As(err, &refusal) {
			why = append(why, refusal.Error())
		} else if a.Key == "topic" {
			why = append(why, "topic "+a.Value.String())
		}
		return true
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	run := r.runs[what]
	if line.Time.Sub(run.last) > retryGap {
		run = retryRun{first: line.Time, last: line.Time}
	}
	r.runs[what] = retryRun{run.first, line.Time, max(run.gap, line.Time.Sub(run.last)), run.count + 1, strings.Join(why, ": ")}
}

// over reports whether the next failure of the run is overdue.
func (run retryRun) over(now time.Time) bool { return now.Sub(run.last) > run.gap*3/2+time.Second }

// Refused describes the runs that go on and whose reason is known, however short they are, or returns "". They may explain why a worker stalls.
func (r *Retries) Refused(now time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []string
	for _, what := range slices.Sorted(maps.Keys(r.runs)) {
		if run := r.runs[what]; run.why != "" && !run.over(now) && now.Sub(run.last) < InquireEvery {
			all = append(all, "the worker "+what+": "+run.why)
		}
	}
	return strings.Join(all, "; ")
}

// Hindrances lists the runs that have lasted.
func (r *Retries) Hindrances(worker string, now time.Time) (list []control.Hindrance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, what := range slices.Sorted(maps.Keys(r.runs)) {
		run := r.runs[what]
		if run.count < minRetries || run.last.Sub(run.first) < control.LongWait || run.over(now) {
			continue
		}
		list = append(list, control.Hindrance{
			Kind: control.HindranceRetrying, What: "worker " + worker + " " + what + ", again and again", Why: run.why, Since: &run.first,
			Advice: "Find the error in the worker's log, and check topics and rights with statefun-kafka doctor; the worker tries again by itself",
		})
	}
	return list
}

// retryHandler shows all warnings to Retries, also those that the level of the log leaves out.
type retryHandler struct {
	slog.Handler
	retries *Retries
}

// Enabled reports whether a level is logged or noted.
func (h retryHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level == slog.LevelWarn || h.Handler.Enabled(ctx, level)
}

// Handle notes a warning, and passes the line on if its level is logged.
func (h retryHandler) Handle(ctx context.Context, line slog.Record) error {
	if line.Level == slog.LevelWarn {
		h.retries.note(&line)
	}
	if !h.Handler.Enabled(ctx, line.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, line)
}

// WithAttrs returns a handler with further attributes that reports to the same Retries.
func (h retryHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return retryHandler{h.Handler.WithAttrs(attrs), h.retries}
}

// WithGroup returns a handler with a group that reports to the same Retries.
func (h retryHandler) WithGroup(name string) slog.Handler {
	return retryHandler{h.Handler.WithGroup(name), h.retries}
}
