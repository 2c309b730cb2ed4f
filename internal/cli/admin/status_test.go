package admin_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestStatusTellsFirstWhatIsWrongAndWhatToDo(t *testing.T) {
	virtual.Test(t, testStatusTellsFirstWhatIsWrongAndWhatToDo)
}

func testStatusTellsFirstWhatIsWrongAndWhatToDo(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	out, _ := app.Run(clitest.ExitOK, "status", "--check")
	clitest.Has(t, out, "all is well", "application test", "4 partitions on 1 worker: worker-0")
	app.GiveUp(control.DeadLetter{Time: time.Now().UTC(), Reason: "skipped", Function: "shop/cart", Detail: "skipped by an operator"})
	out, _ = app.Run(clitest.ExitOK, "status", "--check")
	clitest.Has(t, out, "all is well")
	app.SendText("ada", "hello")
	app.Fail(clitest.Cart("ada"), "status 500: {\"error\":\"no such user\"}")
	out, _ = app.Run(clitest.ExitOK, "status")
	first, _, _ := strings.Cut(out, "\n")
	clitest.Has(t, first, "1 address of shop/cart fails", "no such user")
	clitest.Has(t, out, "next: statefun-kafka addresses --function shop/cart --status failing --admin "+app.URL, "the oldest has waited for")
	found := app.RunJSON(clitest.ExitFailure, "status", "--check")
	if found["healthy"] != false || len(found["troubles"].([]any)) != 1 {
		t.Errorf("status as JSON: %v", found)
	}
}

// Such a worker may have missed a reload, and would take over with the old module.
func TestStatusNamesTheWorkersThatItCannotAsk(t *testing.T) {
	virtual.Test(t, testStatusNamesTheWorkersThatItCannotAsk)
}

func testStatusNamesTheWorkersThatItCannotAsk(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	spare := app.Join("spare")
	out, _ := app.Run(clitest.ExitFailure, "status", "--check")
	clitest.Has(t, out, "worker spare has no partitions, and cannot be checked or reloaded from here", "SIGHUP")
	app.Run(clitest.ExitPartial, "reload")
	app.Run(clitest.ExitOK, "backlog")
	spare.Advertise(clitest.ServeWorker(t, spare, access.Config{}))
	app.Run(clitest.ExitOK, "status", "--check")
	out, _ = app.Run(clitest.ExitOK, "reload")
	clitest.Has(t, out, "spare: no differences")
}

// behindSlowBrokers is a worker whose brokers do not tell in time who is in the group.
type behindSlowBrokers struct{ control.Worker }

func (behindSlowBrokers) Allowance() time.Duration { return time.Minute }

func (behindSlowBrokers) Workers(ctx context.Context) ([]control.Member, error) {
	<-ctx.Done()
	return nil, control.ErrNoGroup
}

func TestStatusCountsNoWorkersThatTheBrokersHaveNotNamed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.URL = clitest.ServeWorker(t, behindSlowBrokers{app.Worker}, access.Config{})
		app.SendText("ada", "hello")
		out, _ := app.Run(clitest.ExitFailure, "status", "--check")
		clitest.Has(t, out, "the other workers are not known", "4 partitions; the brokers have not named its workers", "1 message waits")
	})
}

func TestTheBacklogHasRequestsRecordsAndClients(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		sent := time.Now().Add(-2 * time.Second)
		app.Worker.Waits = control.Waiting{Clients: 1, Egresses: []control.EgressBacklog{
			{Egress: "shop/bank", Kind: control.EgressHTTP, Waiting: 7, Oldest: &sent}, {Egress: "shop/old", Kind: control.EgressRemoved, Waiting: 2},
		}}
		spare := app.Join("spare")
		spare.Waits.Clients = 2
		spare.Advertise(clitest.ServeWorker(t, spare, access.Config{}))
		out, _ := app.Run(clitest.ExitOK, "backlog")
		clitest.Has(t, out, "7 requests to services wait", "2 outputs of functions are not delivered", "3 web clients wait", "shop/bank", "not in the module")
		_, said := app.Run(clitest.ExitOK, "requests")
		clitest.Has(t, said, "not in the module", "shop/old")
	})
}

// One worker continues with an older module, which only its log said.
func TestStatusTellsOfRefusedModuleFiles(t *testing.T) {
	virtual.Test(t, testStatusTellsOfRefusedModuleFiles)
}

func testStatusTellsOfRefusedModuleFiles(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.Worker.Refused = &control.ModuleRefusal{Problem: "module.yaml:3: unknown kind\nmodule.yaml:5: no id", Since: time.Now().Add(-2 * time.Hour)}
	out, _ := app.Run(clitest.ExitFailure, "status", "--check")
	clitest.Has(t, out, "the worker worker-0 continues with an older module than its files have, since 2h: module.yaml:3: unknown kind module.yaml:5: no id",
		"next: restart the workers if the change needs that. Otherwise correct the module files, then statefun-kafka reload --admin "+app.URL)
	if strings.Contains(out, "all is well") {
		t.Errorf("status says %q", out)
	}
}

func TestStatusDoesNotCallWellWhatItCouldNotCheck(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		worker := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"healthy": true, "unknown": ["it is unknown whether runs of workflows have failed"]}`)
		}))
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"status", "--check", "--admin", worker.URL})
		clitest.HasInOrder(t, out, "not everything could be checked", "it is unknown whether")
		if strings.Contains(out, "all is well") {
			t.Errorf("status says %q", out)
		}
	})
}

func TestNotesChangeNeitherHealthNorTheExitCode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.Worker.Noted = []control.Note{{Kind: control.NoteOutOfOrder, What: "replies came late", Why: "3 so far", Since: time.Now(), Advice: "Set a deadline"}}
		out, _ := app.Run(clitest.ExitOK, "status", "--check")
		clitest.HasInOrder(t, out, "note: replies came late", "3 so far", "next: Set a deadline", "works, with 1 note")
		if strings.Contains(out, "all is well") {
			t.Errorf("status says %q", out)
		}
		out, _ = app.Run(clitest.ExitOK, "status", "--check", "--output", "json")
		clitest.Has(t, strings.Join(strings.Fields(out), ""), `"healthy":true`, `"notes":[{"kind":"out-of-order"`)
	})
}

func TestBesideAProblemStatusDoesNotClaimThatNoMessageWaits(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		app.Worker.Read = 10
		out, _ := app.Run(clitest.ExitOK, "status", "--check")
		clitest.Has(t, out, "no message waits")
		app.Join("spare")
		if out, _ = app.Run(clitest.ExitFailure, "status", "--check"); strings.Contains(out, "no message waits") {
			t.Errorf("status says %q", out)
		}
	})
}
