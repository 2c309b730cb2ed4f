package adminapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

const (
	// A count that took longer than quickCount is reused for countReuse times as long as it took. So a
	// console that refreshes itself keeps a large application searching for a twentieth of the time.
	quickCount = 100 * time.Millisecond
	countReuse = 20
)

// RunCounts is the answer of /runs/counts.
type RunCounts struct {
	Workflows  []WorkflowCounts `json:"workflows" nullable:"false" doc:"The workflows whose addresses know of a run, by name"`
	Partial    bool             `json:"partial" doc:"There may be more runs: time has run out, a state cannot be read, or something is missing"`
	Recent     []workflow.Row   `json:"recentFailures" nullable:"false" doc:"Unexpected failures of the last hour by the runs' own time, at most 1,000 of each worker"`
	Others     int              `json:"otherFailures" doc:"How many unexpected failures are not among these"`
	Partitions []int32          `json:"partitions" nullable:"false" doc:"The partitions that were searched"`
	Missing    []Missing        `json:"missing" nullable:"false"`
}

// WorkflowCounts counts the runs of one workflow.
type WorkflowCounts struct {
	Function string `json:"function"`
	Running  int    `json:"running" doc:"Runs that are under way"`
	Retrying int    `json:"retrying" doc:"Those of them that repeat a step whose last attempt has failed"`
	Failed   int    `json:"failed" doc:"Failed runs that are still kept, and that nobody has retried"`
}

// keptCounts are a worker's own counts. They are never written again.
type keptCounts struct {
	RunCounts
	until time.Time
}

func (s *Server) runCounts(ctx context.Context, _ *struct{}) (*body[RunCounts], error) {
	parts, missing, err := ask(ctx, s, list(Prefix+"/runs/counts"), s.ownRunCounts)
	if err != nil {
		return nil, err
	}
	all := RunCounts{Workflows: []WorkflowCounts{}, Recent: []workflow.Row{}, Partitions: []int32{}, Missing: missing}
	for i := range parts {
		all.join(&parts[i].list)
	}
	if !senderOf(ctx).forwarded {
		all.Missing = s.withUnsearched(missing, all.Partitions)
	}
	all.Partial = all.Partial || len(all.Missing) > 0
	hidePayloads(ctx, all.Recent)
	return &body[RunCounts]{all}, nil
}

// ownRunCounts reuses no count of other partitions than the worker has now, because two workers would
// count the same runs.
func (s *Server) ownRunCounts(ctx context.Context) (RunCounts, error) {
	began := time.Now()
	if kept := s.counted.Load(); kept != nil && began.Before(kept.until) {
		page, err := s.worker.StoredRuns(ctx, control.RunQuery{Limit: 1, Until: began}, nil)
		if err != nil || slices.Equal(page.Partitions, kept.Partitions) {
			return kept.RunCounts, err
		}
	}
	counts, err := s.countRuns(ctx, began.Add(searchTime))
	if took := time.Since(began); err == nil && took > quickCount {
		s.counted.Store(&keptCounts{counts, began.Add(countReuse * min(took, searchTime))})
	}
	return counts, err
}

func (s *Server) countRuns(ctx context.Context, until time.Time) (counts RunCounts, err error) {
	var after *protocol.Address
	for {
		page, err := s.worker.StoredRuns(ctx, control.RunQuery{Limit: statusRows, Until: until}, after)
		if err != nil {
			return counts, err
		}
		if after != nil && !slices.Equal(page.Partitions, counts.Partitions) {
			return counts, control.ErrRestoring
		}
		for _, a := range page.Addresses {
			for i := range a.Runs {
				counts.add(&a.Runs[i])
			}
		}
		counts.Partitions, after = page.Partitions, page.Next
		if after == nil || !time.Now().Before(until) {
			counts.Partial = counts.Partial || after != nil
			return counts, nil
		}
	}
}

func (c *RunCounts) of(function string) *WorkflowCounts {
	i, found := slices.BinarySearchFunc(c.Workflows, function, func(w WorkflowCounts, name string) int { return cmp.Compare(w.Function, name) })
	if !found {
		c.Workflows = slices.Insert(c.Workflows, i, WorkflowCounts{Function: function})
	}
	return &c.Workflows[i]
}

func (c *RunCounts) add(r *workflow.Row) {
	w := c.of(r.Function)
	switch r.State {
	case workflow.Running:
		w.Running++
	case workflow.Failed:
		w.Failed++
	case workflow.Unreadable:
		c.Partial = true
	}
	switch {
	case r.Retrying:
		w.Retrying++
	case r.Unexpected && time.Since(r.Time).Abs() <= control.FailedRunsFor && len(c.Recent) < control.MostFailedRuns:
		c.Recent = append(c.Recent, *r)
	case r.Unexpected:
		c.Others++
	}
}

func (c *RunCounts) join(part *RunCounts) {
	for _, more := range part.Workflows {
		w := c.of(more.Function)
		w.Running += more.Running
		w.Retrying += more.Retrying
		w.Failed += more.Failed
	}
	c.Partial = c.Partial || part.Partial
	c.Others += part.Others
	c.Recent, c.Partitions = append(c.Recent, part.Recent...), append(c.Partitions, part.Partitions...)
}
