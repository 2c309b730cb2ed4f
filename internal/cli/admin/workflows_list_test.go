package admin_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// runList is an application of two workers.
type runList struct {
	*controltest.Application
	t     *testing.T
	other *controltest.Worker
	url   string
}

func newRunList(t *testing.T) *runList {
	a := &runList{Application: controltest.New(2), t: t}
	a.url, a.other = clitest.ServeWorker(t, a.Join("w0", 0), access.Config{}), a.Join("w1", 1)
	a.other.Advertise(clitest.ServeWorker(t, a.other, access.Config{}))
	return a
}

// fail stores a failed run in the states of its address, and returns its row for the history.
func (a *runList) fail(id string, ago time.Duration) workflow.Row {
	end := workflow.End{Run: "r", State: workflow.Failed, Reason: "the bank\nsaid no", Step: "run pay", Version: "v1", At: time.Now().Add(-ago).UnixMilli()}
	a.SetState(clitest.Cart(id), "ended", workflow.EndedType, fmt.Appendf(nil, `{"state":"failed","run":"r","at":%d}`, end.At))
	a.SetState(clitest.Cart(id), "history", workflow.HistoryType,
		fmt.Appendf(nil, `{"format":2,"end":{"state":"failed","run":"r","reason":"stored","at":%d}}`, end.At))
	return end.Row(clitest.Cart(id))
}

// expect runs workflows list, compares the ids in its table, and returns all output.
func (a *runList) expect(code int, flags, want string) string {
	a.t.Helper()
	out, err := clitest.Run(a.t, code, append([]string{"workflows", "list", "--admin", a.url}, strings.Fields(flags)...))
	var ids []string
	for line := range strings.Lines(out) {
		if rest, is := strings.CutPrefix(line, "shop/cart/"); is {
			ids = append(ids, strings.Fields(rest)[0])
		}
	}
	if strings.Join(ids, " ") != want {
		a.t.Errorf("%s: want %s:\n%s", flags, want, out)
	}
	return out + err
}

func TestWorkflowsListSelectsRuns(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := newRunList(t)
		clitest.Has(t, a.expect(0, "", ""), "no run matches")
		for i, id := range []string{"a", "b", "c", "d"} {
			a.EndRun(a.fail(id, time.Duration(14-4*i)*time.Hour))
		}
		since := time.Now().Add(-3 * time.Hour).Format(time.RFC3339)
		a.SetState(clitest.Cart("e"), "status", workflow.StatusType, fmt.Appendf(nil, `{"waits":["sleep"],"since":%q}`, since))
		clitest.Has(t, a.expect(0, "--state failed --from 12h", "d c b"), "run pay  the bank said no")
		clitest.Has(t, a.expect(0, "--state running", "e"), "sleep")
		clitest.Has(t, a.expect(0, "--limit 2", "d e"), "There are more")
		a.expect(0, "--to 7h", "b a")
		a.expect(0, "--since 12h --until 7h", "b")
		a.expect(0, "--prefix c --reason bank", "c")
		a.expect(0, "--function shop/other", "")
		a.expect(cli.ExitUsage, "--state fail", "")
		a.expect(cli.ExitUsage, "--from 1h --to 2h", "")
		if runs := clitest.Document(t, a.expect(0, "--output json", ""))["runs"].([]any); len(runs) != 5 {
			t.Errorf("the JSON has %v", runs)
		}
		groups, _ := clitest.Run(t, 0, []string{"workflows", "--admin", a.url, "--function", "shop/cart"}) // There is no broker to read from.
		clitest.HasInOrder(t, groups, "running", " 1 ", "shop/cart/e", "sleep", "failed", " 4 ", "shop/cart/a")
	})
}

func TestWorkflowsListSaysWhatItMayLack(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := newRunList(t)
		a.other.LeaveOutRuns(control.RunGap{From: time.Now().Add(-9 * time.Hour), To: time.Now().Add(-8 * time.Hour), Why: "no right to write"})
		clitest.Has(t, a.expect(cli.ExitPartial, "--state failed --from 12h", ""), "it is not known", "no right to write")

		late := a.fail("backlog", 5*time.Hour) // The run has the time of its message, and the record that of the worker.
		late.Time = time.Now().Add(-time.Hour)
		a.EndRun(late)
		a.expect(0, "--from 6h --to 4h", "")

		a.fail("unrecorded", 2*time.Hour)
		clitest.Has(t, a.expect(cli.ExitPartial, "--from 6h", "backlog unrecorded"), "stored", "only the states of addresses know of 1 run,")

		a.other.Advertise("")
		clitest.Has(t, a.expect(cli.ExitPartial, "--from 1m", ""), "worker w1")
		clitest.Run(t, cli.ExitPartial, []string{"workflows", "--admin", a.url})
	})
}

func TestAFailedRunThatWasRetriedIsMarkedAndNotRetriedAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := newRunList(t)
		record := func(id string, ago time.Duration, end workflow.End) {
			end.At = time.Now().Add(-ago).UnixMilli()
			a.EndRun(end.Row(clitest.Cart(id)))
		}
		record("x-restored", 6*time.Hour, workflow.End{Run: "r", Epoch: 1, State: workflow.Done})
		for _, id := range []string{"x-restored", "x-queue", "r-again", "r-running", "r-restarted", "r-done"} {
			record(id, 5*time.Hour, workflow.End{Run: "r", State: workflow.Failed})
		}
		record("r-done", 2*time.Hour, workflow.End{Run: "r", Epoch: 1, State: workflow.Cancelled})
		record("r-done", time.Hour, workflow.End{Run: "r", Epoch: 2, State: workflow.Done})
		record("r-restarted", time.Hour, workflow.End{Run: "s", First: "r", Epoch: 1, State: workflow.Done})
		record("r-again", time.Hour, workflow.End{Run: "r", Epoch: 1, State: workflow.Failed})
		record("x-queue", time.Hour, workflow.End{Run: "another", Epoch: 1, State: workflow.Done})
		a.SetState(clitest.Cart("r-running"), "status", workflow.StatusType, []byte(`{}`))
		a.SetState(clitest.Cart("r-running"), "journal", workflow.JournalType, []byte(`{"format":2,"run":"r","epoch":1}`))

		out := a.expect(0, "--state failed --from 12h --to 3h", "r-done r-restarted r-running r-again x-queue x-restored")
		clitest.HasInOrder(t, out, "r-done", "now done", "r-restarted", "now done", "r-running", "now running", "r-again", "now failed")
		if strings.Count(out, "retried") != 4 {
			t.Errorf("want 4 retried runs:\n%s", out)
		}
		out, _ = clitest.Run(t, 0, strings.Fields("workflows retry --prefix r- --since 12h --until 3h --yes --admin "+a.url))
		clitest.Has(t, out, "no run was found")
	})
}
