package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestTheListOfRunsHasReasonsAndGaps(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		w := app.Join("w0", 0)
		failed := workflow.Row{Function: "shop/order", ID: "17", Run: "r", State: workflow.Failed, Reason: "<b>declined", Time: time.Now()}
		app.EndRun(failed)
		app.SetState(failed.Address(), "status", workflow.StatusType, []byte(`{"waits":["receive Paid"]}`))
		app.SetState(failed.Address(), "journal", workflow.JournalType, []byte(`{"format":2,"run":"r","epoch":1}`))
		w.LeaveOutRuns(control.RunGap{To: time.Now(), Why: "no right to write"})
		v := serve(t, w, access.Config{})
		for path, want := range map[string]string{
			"/workflows":                 "&lt;b&gt;declined",
			"/workflows?state=failed":    "failed, retried: now running",
			"/workflows?prefix=1":        "may have been retried",
			"/workflows?state=running":   "receive Paid",
			"/workflows?state=done":      "It is not known whether",
			"/workflows?state=cancelled": "no right to write",
			"/workflows?stored=yes":      "No address has such a run",
		} {
			if page := v.get(t, path); !strings.Contains(page, want) {
				t.Errorf("%s lacks %q:\n%s", path, want, page)
			}
		}
	})
}
