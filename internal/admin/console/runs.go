package console

import (
	"cmp"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

type runsPage struct {
	adminapi.EndedRunList
	Function, Prefix, State string
	States                  []string // to choose from
	Stored                  bool     // the runs come from the states of addresses, and not from the history
	MayLackRetries          bool
	Next                    string
	First                   bool
}

// runs lists the runs of workflows in one state, at first those that have failed.
func runs(r *request) error {
	page := runsPage{
		Function: r.query("function"), Prefix: r.query("prefix"), State: cmp.Or(r.query("state"), workflow.Failed), First: r.query("cursor") == "",
		States: []string{workflow.Failed, workflow.Running, workflow.Cancelled, workflow.Done},
	}
	page.Stored = page.State == workflow.Running || r.query("stored") != ""
	query := r.pageQuery("function", "prefix")
	query.Set("state", page.State)
	if page.Stored {
		var stored adminapi.StoredRunList
		if err := r.get("/runs/stored", query, &stored); err != nil {
			return err
		}
		for _, a := range stored.Addresses {
			page.Runs = append(page.Runs, a.Runs...)
		}
		page.Cursor, page.Missing = stored.Cursor, stored.Missing
		query.Set("stored", "yes")
	} else if err := r.get("/runs/ended", query, &page.EndedRunList); err != nil {
		return err
	}
	if err := page.markRetried(r); err != nil {
		return err
	}
	page.Next = nextPage("/workflows", query, page.Cursor)
	return r.show("runs", "Workflows", &page)
}

// mostRetries is the largest page of the API.
const mostRetries = 1000

// markRetried notes what has become of the runs that were retried. It reads one page of each list, so that the console answers soon.
func (p *runsPage) markRetried(r *request) error {
	if !slices.ContainsFunc(p.Runs, workflow.MayBeRetried) {
		return nil
	}
	var stored adminapi.StoredRunList
	var ended adminapi.EndedRunList
	in := adminapi.RunsInput{Function: p.Function, Prefix: p.Prefix, Retried: true, Limit: mostRetries}
	if err := r.get("/runs/stored", in.Values(), &stored); err != nil {
		return err
	}
	in.From = slices.MinFunc(p.Runs, func(a, b workflow.Row) int { return a.Time.Compare(b.Time) }).Time
	if err := r.get("/runs/ended", in.Values(), &ended); err != nil {
		return err
	}
	retries := workflow.Retries{}
	retries.Add(ended.Runs...)
	for _, a := range stored.Addresses {
		retries.Add(a.Runs...)
	}
	retries.Mark(p.Runs)
	p.MayLackRetries = stored.Cursor != "" || ended.Cursor != "" || len(stored.Missing) > 0 || len(ended.Gaps) > 0
	return nil
}
