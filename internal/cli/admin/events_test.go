package admin_test

import (
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A connection that breaks costs the watcher nothing: what happened meanwhile is printed, and nothing twice.
func TestEventsArePrintedAsTheyHappen(t *testing.T) {
	virtual.Test(t, testEventsArePrintedAsTheyHappen)
}

func testEventsArePrintedAsTheyHappen(t *testing.T) {
	worker := controltest.New(1).Join("worker-0", 0)
	guard, err := access.New(access.Config{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	api, err := adminapi.New(adminapi.Config{Worker: worker, Access: guard})
	if err != nil {
		t.Fatal(err)
	}
	server := clitest.ServeHTTP(t, api)
	down := func(id string) {
		worker.Log.Add(control.Event{Type: control.EventFailing, Address: "shop/cart/" + id, Error: "the price list\nis missing"})
	}
	down("old")
	c := clitest.Start(t, []string{"events", "--admin", server.URL, "--since", "1h"})
	c.Out.Await(t, `^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d  worker-0  shop/cart/old fails: the price list is missing\n$`)
	down("1")
	c.Out.Await(t, "cart/1 fails")
	server.CloseClientConnections()
	down("2")
	c.Out.Await(t, "cart/2 fails")
	c.Stop()
	if code := c.Wait(t); code != clitest.ExitOK {
		t.Errorf("it ended with %d: %s", code, c.Err)
	}
	if strings.Contains(c.Err.String(), "context canceled") {
		t.Errorf("it does not end quietly: %s", c.Err)
	}
	if n := strings.Count(c.Out.String(), "\n"); n != 3 {
		t.Errorf("%d lines:\n%s", n, c.Out)
	}

	out, _ := clitest.Run(t, clitest.ExitOK, []string{"events", "--admin", server.URL, "--follow=false", "--output", "json"})
	lines := strings.Split(strings.TrimSpace(out), "\n")
	for _, line := range lines {
		var e control.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil || e.Type != control.EventFailing {
			t.Errorf("%v: %s", err, line)
		}
	}
	if len(lines) != 3 {
		t.Errorf("%d lines:\n%s", len(lines), out)
	}
	server.Close()
	clitest.Run(t, clitest.ExitUnavailable, []string{"events", "--admin", server.URL})
}

func TestChangesOfOperatorsAreListed(t *testing.T) {
	virtual.Test(t, testChangesOfOperatorsAreListed)
}

func testChangesOfOperatorsAreListed(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	out, _ := app.Run(clitest.ExitOK, "audit")
	clitest.Has(t, out, "no change")
	for _, id := range []string{"ada", "bob's"} {
		app.Run(clitest.ExitOK, "pause", "shop/cart/"+id, "--yes")
	}
	out, _ = app.Run(clitest.ExitOK, "audit")
	clitest.Has(t, out, "local   pause   "+`"shop/cart/bob's"`, "local   pause   shop/cart/ada")
	if found := app.RunJSON(clitest.ExitOK, "audit", "--limit", "1"); len(found["changes"].([]any)) != 1 || found["more"] != true {
		t.Errorf("%v", found)
	}
	for _, none := range [][]string{{"--function", "shop/order"}, {"--caller", "eve"}, {"--to", "1h"}} {
		out, _ = app.Run(clitest.ExitOK, append([]string{"audit"}, none...)...)
		clitest.Has(t, out, "no change")
	}
	app.Run(clitest.ExitUsage, "audit", "--function", "cart")
}
