package adminapi_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func TestStepsAndReasonsOfRunsArePayloads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, tokens := controltest.New(1), access.Config{Tokens: tokenFile(t)}
		forwarding := serve(t, app.Join("a"), adminapi.Config{}, tokens)
		serve(t, app.Join("b", 0), adminapi.Config{}, tokens)
		app.EndRun(workflow.Row{Function: "example/greeter", ID: "ada", State: workflow.Failed, Reason: "secret", Step: "secret", Unexpected: true})
		app.SetState(greeterAt("ada"), "status", workflow.StatusType, []byte(`{"waits":["run secret"]}`))
		app.SetState(greeterAt("ada"), "journal", workflow.JournalType, []byte(`{"format":2,"steps":[{"failures":1,"error":"secret"}]}`))
		storeFailure(app, "ada", time.Minute)
		for _, path := range []string{"/runs/ended", "/runs/stored", "/runs/failed", "/runs/counts"} {
			for role, sees := range map[string]bool{"view": false, "read-payloads": true} {
				text := ask(t, "GET", forwarding+path, "", "Authorization", "Bearer "+role).body
				if !strings.Contains(text, "ada") || strings.Contains(text, "secret") != sees {
					t.Errorf("%s as %s: %s", path, role, text)
				}
			}
		}
	})
}

// remembering is a worker that knows of failures only from its memory.
type remembering struct {
	control.Worker
	rows       []workflow.Row
	unreadable error
}

func (w remembering) OwnFailures(context.Context) ([]workflow.Row, error) { return w.rows, nil }

func (w remembering) RecordedFailures(context.Context) ([]workflow.Row, error) {
	return nil, w.unreadable
}

func TestStatusJoinsTheFailedRunsOfAllWorkers(t *testing.T) {
	t.Parallel()
	for _, failed := range []int{4, 20} {
		synctest.Test(t, func(t *testing.T) {
			var rows []workflow.Row
			for i := range failed {
				rows = append(rows, workflow.Row{Function: "example/greeter", ID: fmt.Sprint(i), Run: "r", State: workflow.Failed, Unexpected: true})
			}
			done := workflow.Row{Function: "example/greeter", ID: "0", Run: "r", State: workflow.Done, Epoch: 1}
			app := controltest.New(1)
			a, b := app.Join("a"), app.Join("b", 0)
			urls := []string{
				serve(t, a, adminapi.Config{Worker: remembering{Worker: a, rows: rows}}, access.Config{}),
				serve(t, b, adminapi.Config{Worker: remembering{Worker: b, rows: []workflow.Row{done}}}, access.Config{}),
			}
			app.SetState(greeterAt("1"), "status", workflow.StatusType, []byte(`{"waits":["sleep"]}`))
			app.SetState(greeterAt("1"), "journal", workflow.JournalType, []byte(`{"format":2,"run":"r","epoch":1}`))
			for _, url := range urls {
				if text := ask(t, "GET", url+"/status", "").body; !strings.Contains(text, fmt.Sprintf(`"%d runs of example/greeter have failed`, failed-2)) {
					t.Errorf("two of %d runs were retried, and the status is %s", failed, text)
				}
			}
		})
	}
}

func TestStatusIsNotWellIfTheTopicOfRunsCannotBeRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := controltest.New(1).Join("a", 0)
		url := serve(t, a, adminapi.Config{Worker: remembering{Worker: a, unreadable: errors.New("it has no leader")}}, access.Config{})
		if text := ask(t, "GET", url+"/status", "").body; !strings.Contains(text, "it has no leader") || !strings.Contains(text, `"healthy":false`) {
			t.Error(text)
		}
	})
}

// storeFailure gives an address the history of an unexpected failure.
func storeFailure(app *controltest.Application, id string, age time.Duration) {
	app.SetState(greeterAt(id), "history", workflow.HistoryType, fmt.Appendf(nil,
		`{"format":2,"end":{"run":"r","state":"failed","reason":"the step secret failed in attempt 1: OSError","at":%d}}`, time.Now().Add(-age).UnixMilli()))
}

func TestStatesStandInForAnIncompleteHistoryOfRuns(t *testing.T) {
	t.Parallel()
	for _, lack := range []error{control.ErrNoHistory, control.ErrPartialHistory} {
		synctest.Test(t, func(t *testing.T) {
			app := controltest.New(1)
			a := app.Join("a")
			url := serve(t, a, adminapi.Config{Worker: remembering{Worker: a, unreadable: lack}}, access.Config{})
			serve(t, app.Join("b", 0), adminapi.Config{}, access.Config{})
			expect := func(want string, isUnknown bool) {
				t.Helper()
				if text := ask(t, "GET", url+"/status", "").body; !strings.Contains(text, want) || strings.Contains(text, lack.Error()) != isUnknown {
					t.Errorf("want %s, and unknown %v: %s", want, isUnknown, text)
				}
			}
			expect(`"healthy":true`, false)
			storeFailure(app, "ada", time.Minute)
			expect(`"1 run of example/greeter has failed`, false)
			storeFailure(app, "ada", 2*time.Hour)
			expect(`"healthy":true`, true)
			storeFailure(app, "bob", time.Minute)
			expect(`"at least 1 run of example/greeter has failed`, true)
		})
	}
}

// slowDisk is a worker that finds one address in 300 ms.
type slowDisk struct{ control.Worker }

func (w slowDisk) StoredRuns(ctx context.Context, q control.RunQuery, after *protocol.Address) (control.StoredRunPage, error) {
	time.Sleep(300 * time.Millisecond)
	q.Limit = 1
	return w.Worker.StoredRuns(ctx, q, after)
}

func TestASlowCountOfRunsIsReusedAndEndsInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		a := app.Join("a", 0)
		url := serve(t, a, adminapi.Config{Worker: slowDisk{a}}, access.Config{})
		expect := func(want string) {
			t.Helper()
			if text := ask(t, "GET", url+"/runs/counts", "").body; !strings.Contains(text, want) {
				t.Errorf("want %s: %s", want, text)
			}
		}
		storeFailure(app, "ada", 0)
		expect(`"failed":1}],"partial":false`)
		for i := range 9 {
			storeFailure(app, fmt.Sprint(i), 0)
		}
		expect(`"failed":1}],"partial":false`)
		time.Sleep(time.Minute)
		expect(`"failed":3}],"partial":true`)
	})
}
