package adminapi_test

import (
	"encoding/json"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
)

func TestAFormCountsOnceThroughAnyWorker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, a, b := two(t)
		ada := greeterAt("ada")
		send := func(base, action, body, form string) int {
			return ask(t, "POST", base+pathOf(ada)+action, body, adminapi.FormHeader, adminapi.FormKey(time.Now(), form)).status
		}
		var clicks sync.WaitGroup
		for _, base := range []string{a, b, a, b} {
			for _, form := range []string{"first", "second"} {
				clicks.Go(func() {
					if status := send(base, "/send", `{"type": "example/raw", "text": "100"}`, form); status != http.StatusOK {
						t.Errorf("the %s form gets %d", form, status)
					}
				})
			}
		}
		clicks.Wait()
		refused := send(a, "/retry", "", "third") // A form that has changed nothing may be tried again.
		app.Fail(ada, "it is broken")
		got := [3]int{refused, send(a, "/retry", "", "third"), send(b, "/retry", "", "third")}
		if made := app.Changes(); len(made) != 3 || got != [3]int{http.StatusNotFound, http.StatusOK, http.StatusOK} {
			t.Errorf("the retries get %v; changes: %+v", got, made)
		}
	})
}

func TestADryRunIsConfirmedOnceThroughAnyWorker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, a, b := two(t)
		fill(app, 10)
		dry := await(t, a, begin(t, a, `{"action": "pause", "filter": {}, "dryRun": true}`))
		fill(app, 20)
		var ops [2]adminapi.Operation
		for i, base := range []string{b, a} {
			answer := ask(t, "POST", base+"/operations/"+dry.ID+"/confirm", "")
			if err := json.Unmarshal([]byte(answer.body), &ops[i]); err != nil || answer.status != http.StatusAccepted || ops[i].ID != ops[0].ID {
				t.Fatalf("%d %s", answer.status, answer.body)
			}
		}
		checkCounts(t, await(t, b, ops[0]), "done", 10, 10, 0, 0)
		if again := ask(t, "POST", a+"/operations/"+ops[0].ID+"/confirm", ""); again.status != http.StatusConflict || len(app.Changes()) != 10 {
			t.Errorf("what is no dry run is confirmed with %d, after %d changes", again.status, len(app.Changes()))
		}
	})
}
