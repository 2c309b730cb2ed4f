package client

import (
	"context"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// RunFilter selects runs of workflows. What is empty selects all. The client sets Limit and Cursor.
type RunFilter = adminapi.RunsInput

// Runs are some runs of the workflows of an application.
type Runs struct {
	Runs       []workflow.Row     `json:"runs"`
	More       bool               `json:"more"`
	Begins     time.Time          `json:"historyBegins,omitzero"`
	Gaps       []control.RunGap   `json:"gaps"`
	Unreadable int                `json:"unreadable"` // states, whose runs may belong to the list
	Missing    []adminapi.Missing `json:"missing"`
}

// Runs lists so many runs at most, the newest first; 0 is all of them.
//
// Runs that have ended come from the history, and are compared with the states of the selected addresses. That finds the gaps that nobody has
// noted: runs that ended under a release without the history, or on a worker that was stopped while the topic took no records.
func (c *Client) Runs(ctx context.Context, f RunFilter, limit int) (*Runs, error) {
	all, began := &Runs{Runs: []workflow.Row{}, Gaps: []control.RunGap{}, Missing: []adminapi.Missing{}}, time.Now()
	if f.State != workflow.Running {
		if err := c.readHistory(ctx, f, limit, all); err != nil {
			return nil, err
		}
	}
	if all.More { // Older runs would not be listed, and the page may have ended among the runs of one millisecond.
		f.From = all.Runs[len(all.Runs)-1].Time.Add(time.Millisecond)
	}
	recorded := all.keys()
	stored := &Runs{}
	missing, err := c.VisitStoredRuns(ctx, f, func(r *workflow.Row) {
		if r.State == workflow.Unreadable {
			all.Unreadable++
		}
		if r.State != workflow.NotStarted && !recorded[r.Key()] {
			stored.Runs = append(stored.Runs, *r)
		}
		if limit > 0 && len(stored.Runs)/2 > limit {
			stored.keepNewest(limit)
		}
	})
	if err != nil {
		return nil, err
	}
	if err := c.addStored(ctx, f, began, all, stored.Runs); err != nil {
		return nil, err
	}
	all.More, all.Missing = all.More || stored.More, addMissing(all.Missing, missing)
	all.keepNewest(limit)
	return all, c.markRetried(ctx, f, all)
}

// markRetried notes what has become of the listed runs that were retried. It reads the states BEFORE the history, so that a run which ends meanwhile is in one.
func (c *Client) markRetried(ctx context.Context, f RunFilter, all *Runs) error {
	if !slices.ContainsFunc(all.Runs, workflow.MayBeRetried) {
		return nil
	}
	retries, ended, retried := workflow.Retries{}, &Runs{}, RunFilter{Function: f.Function, Prefix: f.Prefix, Retried: true}
	missing, err := c.VisitStoredRuns(ctx, retried, func(r *workflow.Row) { retries.Add(*r) })
	if err != nil {
		return err
	}
	retried.From = f.From
	if err := c.readHistory(ctx, retried, 0, ended); err != nil {
		return err
	}
	retries.Add(ended.Runs...)
	retries.Mark(all.Runs)
	all.Missing = addMissing(all.Missing, missing)
	if len(all.Gaps) == 0 { // A gap after the selected time may hide a retry.
		all.Gaps = append(all.Gaps, ended.Gaps...)
	}
	return nil
}

// settleTime is more than it takes a record to become visible, and than the clocks of two machines differ.
const settleTime = time.Minute

// addStored adds the runs that only the states have shown. Those that have ended prove a gap, unless their records lie behind what was read.
func (c *Client) addStored(ctx context.Context, f RunFilter, began time.Time, all *Runs, stored []workflow.Row) error {
	later := &Runs{}
	if slices.ContainsFunc(stored, func(r workflow.Row) bool { return workflow.HasEnded(r.State) }) {
		to := f.To
		f.From, f.To = began.Add(-settleTime), time.Time{}
		if !to.IsZero() && to.Before(f.From) {
			f.From = to
		}
		if err := c.readHistory(ctx, f, 0, later); err != nil {
			return err
		}
	}
	recorded := later.keys()
	var lacking []time.Time
	for i := range stored {
		r := &stored[i]
		if recorded[r.Key()] {
			continue
		}
		all.Runs = append(all.Runs, *r)
		if workflow.HasEnded(r.State) && r.Time.Before(began.Add(-settleTime)) && !r.Time.Before(all.Begins) {
			lacking = append(lacking, r.Time)
		}
	}
	if len(lacking) > 0 && len(all.Gaps) == 0 {
		all.Gaps = append(all.Gaps, control.RunGap{
			From: slices.MinFunc(lacking, time.Time.Compare), To: slices.MaxFunc(lacking, time.Time.Compare),
			Why: "only the states of addresses know of " + wording.Count(len(lacking), "run", "runs") + ", so a worker has recorded none at that time",
		})
	}
	return nil
}

func (c *Client) readHistory(ctx context.Context, f RunFilter, limit int, into *Runs) (err error) {
	into.More, err = pages(ctx, c, request{path: "/runs/ended", query: f.Values()}, limit, func(page *adminapi.EndedRunList) (n int, cursor string) {
		into.Runs, into.Gaps, into.Begins = append(into.Runs, page.Runs...), append(into.Gaps, page.Gaps...), page.Begins
		into.Missing = addMissing(into.Missing, page.Missing)
		return len(page.Runs), page.Cursor
	})
	into.Gaps = slices.Compact(into.Gaps) // two transactions in a row can tell of the same gap
	return err
}

// VisitStoredRuns visits the runs that the states of addresses know of, and returns the parts of the application that did not answer.
func (c *Client) VisitStoredRuns(ctx context.Context, f RunFilter, visit func(*workflow.Row)) (missing []adminapi.Missing, err error) {
	_, err = pages(ctx, c, request{path: "/runs/stored", query: f.Values()}, 0, func(page *adminapi.StoredRunList) (n int, cursor string) {
		for _, a := range page.Addresses {
			for i := range a.Runs {
				visit(&a.Runs[i])
			}
		}
		missing = addMissing(missing, page.Missing)
		return len(page.Addresses), page.Cursor
	})
	return missing, err
}

func (r *Runs) keys() map[workflow.EndKey]bool {
	keys := make(map[workflow.EndKey]bool, len(r.Runs))
	for i := range r.Runs {
		keys[r.Runs[i].Key()] = true
	}
	return keys
}

func (r *Runs) keepNewest(limit int) {
	slices.SortStableFunc(r.Runs, func(a, b workflow.Row) int { return b.Time.Compare(a.Time) })
	if limit > 0 && len(r.Runs) > limit {
		r.Runs, r.More = r.Runs[:limit], true
	}
}
