package console

import (
	"cmp"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

type runsPage struct {
	adminapi.EndedRunList
	Function, Prefix, State string
	States                  []string // to choose from
	Stored                  bool     // the runs come from the states of addresses, and not from the history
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
	page.Next = nextPage("/workflows", query, page.Cursor)
	return r.show("runs", "Workflows", &page)
}
