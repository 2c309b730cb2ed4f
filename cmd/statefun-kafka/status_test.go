package main

import (
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/virtual"
)

func TestStatusTellsFirstWhatIsWrongAndWhatToDo(t *testing.T) {
	virtual.Test(t, testStatusTellsFirstWhatIsWrongAndWhatToDo)
}

func testStatusTellsFirstWhatIsWrongAndWhatToDo(t *testing.T) {
	app := serveApplication(t, access.Config{})
	out, _ := app.run(exitOK, "status", "--check")
	has(t, out, "all is well", "application test", "4 partitions on 1 worker: worker-0")
	app.GiveUp(control.DeadLetter{Time: time.Now().UTC(), Reason: "skipped", Function: "shop/cart", Detail: "skipped by an operator"})
	out, _ = app.run(exitOK, "status", "--check")
	has(t, out, "all is well")
	app.sendText("ada", "hello")
	app.Fail(cart("ada"), "status 500: {\"error\":\"no such user\"}")
	out, _ = app.run(exitOK, "status")
	first, _, _ := strings.Cut(out, "\n")
	has(t, first, "1 address of shop/cart fails", "no such user")
	has(t, out, "next: statefun-kafka addresses --function shop/cart --status failing --admin "+app.url, "the oldest has waited for")
	found := app.runJSON(exitFailure, "status", "--check")
	if found["healthy"] != false || len(found["troubles"].([]any)) != 1 {
		t.Errorf("status as JSON: %v", found)
	}
}

// Such a worker may have missed a reload, and would take over with the old module.
func TestStatusNamesTheWorkersThatItCannotAsk(t *testing.T) {
	virtual.Test(t, testStatusNamesTheWorkersThatItCannotAsk)
}

func testStatusNamesTheWorkersThatItCannotAsk(t *testing.T) {
	app := serveApplication(t, access.Config{})
	spare := serveWorker(t, app.Join("spare"), access.Config{})
	out, _ := app.run(exitOK, "status", "--check")
	has(t, out, "without partitions, and not checked from here (ask each with --admin): spare\n")
	if out, _ = run(t, exitOK, []string{"status", "--admin", spare}); strings.Contains(out, "not checked") {
		t.Errorf("the spare worker itself says %q", out)
	}
}

// One worker continues with an older module, which only its log said.
func TestStatusTellsOfRefusedModuleFiles(t *testing.T) {
	virtual.Test(t, testStatusTellsOfRefusedModuleFiles)
}

func testStatusTellsOfRefusedModuleFiles(t *testing.T) {
	app := serveApplication(t, access.Config{})
	app.worker.Refused = &control.ModuleRefusal{Problem: "module.yaml:3: unknown kind\nmodule.yaml:5: no id", Since: time.Now().Add(-2 * time.Hour)}
	out, _ := app.run(exitFailure, "status", "--check")
	has(t, out, "the worker worker-0 continues with an older module than its files have, since 2h: module.yaml:3: unknown kind module.yaml:5: no id",
		"next: correct the module files, then statefun-kafka reload --admin "+app.url)
	if strings.Contains(out, "all is well") {
		t.Errorf("status says %q", out)
	}
}

func TestTheHelpTellsOfEveryGroupOfCommands(t *testing.T) {
	t.Parallel()
	out, _ := run(t, exitOK, []string{"--help"})
	has(t, out, "Run an application", "completion", "Inspect a running application", "status", "Change a running application", "retry")
	if strings.Contains(out, "Additional Commands") {
		t.Errorf("a command is in no group:\n%s", out)
	}
	out, _ = run(t, exitOK, []string{"status", "--help"})
	has(t, out, "Exit codes: 0 success")
}
