package adminapi_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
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
		app.SetState(greeterAt("ada"), "status", workflow.StatusType, []byte(`{"waits":["secret"]}`))
		for _, path := range []string{"/runs/ended", "/runs/stored", "/runs/failed"} {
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
