package runs

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// Config is what a History works with.
type Config struct {
	Topic, Changelog string
	FirstGeneration  bool // the changelog has not replaced an older one
	Worker           string
	Cluster          *cluster.Client
	// Create creates the topic if it is missing, checks that it accepts records, and returns the size of its largest batch.
	Create func(context.Context) (batchBytes int32, err error)
	// Taken reports whether the application uses a topic of that name for something else.
	Taken   func() bool
	Metrics Metrics
	Log     *slog.Logger
}

// Metrics count committed ends.
type Metrics struct {
	Runs       *prometheus.CounterVec // by function and state
	Unexpected *prometheus.CounterVec // by function
	Unrecorded prometheus.Counter
}

// History writes and reads the history for one worker. Only the loop may call the methods that take a Batch.
type History struct {
	Config

	looking chan struct{} // a lock that is held while the brokers are asked about the topic, so never by the loop

	own      recentEnds
	follower follower

	mu      sync.Mutex
	topic   topicState
	since   time.Time // see entry.Since
	quiet   bool      // see entry.Quiet
	written bool      // records were committed since then
	gap     gap       // the committed ends that the topic does not tell of
}

// gap is the ends that were left out of the topic.
type gap struct {
	runs     int
	from, to time.Time
	why      error
}

// New returns a History. It sends no request, so an application without workflows never creates the topic.
func New(c Config) *History {
	return &History{
		Config: c, looking: make(chan struct{}, 1), since: time.Now().UTC().Truncate(time.Millisecond),
		follower: follower{reading: make(chan struct{}, 1)},
	}
}

// Batch has the ends of one transaction. The zero value is empty.
type Batch struct {
	ends     []end
	recorded bool // the transaction has records for the topic
	gapRuns  int  // the runs of the gap that one of the records tells of
}

type end struct {
	workflow.Row
	leftOut error // why the end has no record
}

// batchHead is more than a batch and a record take beside key and value.
const batchHead = 256

// Add adds an end to a batch, and returns the records for the batch's transaction.
func (h *History) Add(b *Batch, at protocol.Address, e *workflow.End, now time.Time) (records []*kgo.Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	one := end{e.Row(at), h.topic.why}
	one.Time = now.UTC().Truncate(time.Millisecond) // the run's own time can be that of a producer, days ago
	if one.leftOut == nil {
		r := entry{Run: &one.Row, Since: h.since, Quiet: h.quiet}.record(h.Topic, at.String(), one.Time)
		if size := len(r.Key) + len(r.Value) + batchHead; size > h.topic.batchBytes {
			one.leftOut = fmt.Errorf("a record has %d bytes: raise max.message.bytes of topic %s", size, h.Topic)
		} else {
			records, b.recorded = append(records, r), true
		}
	}
	if one.leftOut == nil && h.gap.runs > b.gapRuns {
		b.gapRuns = h.gap.runs
		records = append(records, entry{Gap: h.shownGap(), Since: h.since}.record(h.Topic, h.Worker, one.Time))
	}
	b.ends = append(b.ends, one)
	return records
}

// Committed logs and counts the ends of a transaction that is committed.
func (h *History) Committed(b *Batch) {
	if len(b.ends) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if b.recorded {
		h.written, h.topic.aborts = true, 0
	}
	if b.gapRuns == h.gap.runs {
		h.gap = gap{}
	}
	for i := range b.ends {
		e := &b.ends[i]
		h.report(&e.Row)
		if e.leftOut == nil {
			continue
		}
		h.Metrics.Unrecorded.Inc()
		if h.gap.runs == 0 {
			h.gap.from = e.Time
			h.Log.Warn("runs of workflows are left out of their history, the application goes on", "topic", h.Topic, "error", e.leftOut)
		}
		h.gap.runs, h.gap.to, h.gap.why = h.gap.runs+1, e.Time, e.leftOut
	}
}

func (h *History) report(r *workflow.Row) {
	h.Metrics.Runs.WithLabelValues(r.Function, r.State).Inc()
	h.own.add(r)
	unexpected := h.Metrics.Unexpected.WithLabelValues(r.Function) // Without this series, the alert counts all failed runs.
	if r.Unexpected {
		unexpected.Inc()
	}
	if r.State != workflow.Failed {
		h.Metrics.Runs.WithLabelValues(r.Function, workflow.Failed) // Prometheus sees no increase in the first value of a series
		return
	}
	h.Log.Warn("a run of a workflow has failed", "address", r.Function+"/"+r.ID, "reason", r.Reason, "step", r.Step, "version", r.Version,
		"unexpected", r.Unexpected)
}

// Gaps lists the ends that this worker has left out, and that the topic does not tell of.
func (h *History) Gaps() []control.RunGap {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.gap.runs == 0 {
		return nil
	}
	return []control.RunGap{*h.shownGap()}
}

func (h *History) shownGap() *control.RunGap {
	g := &h.gap
	return &control.RunGap{From: g.from, To: g.to, Why: fmt.Sprintf("worker %s has left out %s: %v", h.Worker, wording.Count(g.runs, "run", "runs"), g.why)}
}
