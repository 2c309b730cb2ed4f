package admin_test

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestReloadTellsWhatEachWorkerHasDone(t *testing.T) {
	virtual.Test(t, testReloadTellsWhatEachWorkerHasDone)
}

func testReloadTellsWhatEachWorkerHasDone(t *testing.T) {
	app := controltest.New(2)
	a, b := app.Join("a", 0), app.Join("b", 1)
	a.Reloaded = control.Reloaded{Changes: []control.ModuleChange{{Part: "endpoint shop/cart", After: control.PartNew}}}
	for _, w := range []*controltest.Worker{a, b} {
		w.Advertise(clitest.ServeWorker(t, w, access.Config{}))
	}
	l := &clitest.Application{T: t, URL: clitest.ServeWorker(t, a, access.Config{})}
	if out, _ := l.Run(0, "reload"); out != "a: changed\n  endpoint shop/cart: new\nb: no differences\n" {
		t.Errorf("it prints %q", out)
	}
	a.Reloaded.Warnings = []string{`module.yaml:7: unknown key "topix"`}
	b.Reloaded = control.Reloaded{Problem: "module.yaml:3: unknown kind"}
	out, problem := l.Run(clitest.ExitPartial, "reload", "--dry-run")
	if !strings.Contains(out, "a: would change\n  endpoint shop/cart: new\n  warning: module.yaml:7: unknown key \"topix\"\n") ||
		!strings.Contains(problem, "b: module.yaml:3: unknown kind") {
		t.Errorf("it prints %q and %q", out, problem)
	}
}
