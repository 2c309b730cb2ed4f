package adminapi_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func TestStepsAndReasonsOfRunsArePayloads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, tokens := controltest.New(1), access.Config{Tokens: tokenFile(t)}
		forwarding := serve(t, app.Join("a"), adminapi.Config{}, tokens)
		serve(t, app.Join("b", 0), adminapi.Config{}, tokens)
		app.EndRun(workflow.Row{Function: "example/greeter", ID: "ada", State: workflow.Failed, Reason: "secret", Step: "secret"})
		app.SetState(greeterAt("ada"), "status", workflow.StatusType, []byte(`{"waits":["secret"]}`))
		for _, path := range []string{"/runs/ended", "/runs/stored"} {
			for role, sees := range map[string]bool{"view": false, "read-payloads": true} {
				text := ask(t, "GET", forwarding+path, "", "Authorization", "Bearer "+role).body
				if !strings.Contains(text, "ada") || strings.Contains(text, "secret") != sees {
					t.Errorf("%s as %s: %s", path, role, text)
				}
			}
		}
	})
}
