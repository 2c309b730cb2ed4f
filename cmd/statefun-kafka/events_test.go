package main

import (
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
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
	server := serveHTTP(t, api)
	down := func(id string) {
		worker.Log.Add(control.Event{Type: control.EventFailing, Address: "shop/cart/" + id, Error: "the price list\nis missing"})
	}
	down("old")
	c := start(t, []string{"events", "--admin", server.URL, "--since", "1h"})
	c.out.await(t, `^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d  worker-0  shop/cart/old fails: the price list is missing\n$`)
	down("1")
	c.out.await(t, "cart/1 fails")
	server.CloseClientConnections()
	down("2")
	c.out.await(t, "cart/2 fails")
	c.stop()
	if code := c.wait(t); code != exitOK {
		t.Errorf("it ended with %d: %s", code, c.err)
	}
	if strings.Contains(c.err.String(), "context canceled") {
		t.Errorf("it does not end quietly: %s", c.err)
	}
	if n := strings.Count(c.out.String(), "\n"); n != 3 {
		t.Errorf("%d lines:\n%s", n, c.out)
	}

	out, _ := run(t, exitOK, []string{"events", "--admin", server.URL, "--follow=false", "--output", "json"})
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
	run(t, exitUnavailable, []string{"events", "--admin", server.URL})
}

func TestChangesOfOperatorsAreListed(t *testing.T) {
	virtual.Test(t, testChangesOfOperatorsAreListed)
}

func testChangesOfOperatorsAreListed(t *testing.T) {
	app := serveApplication(t, access.Config{})
	out, _ := app.run(exitOK, "audit")
	has(t, out, "no change")
	for _, id := range []string{"ada", "bob's"} {
		app.run(exitOK, "pause", "shop/cart/"+id, "--yes")
	}
	out, _ = app.run(exitOK, "audit")
	has(t, out, "local   pause   "+`"shop/cart/bob's"`, "local   pause   shop/cart/ada")
	if found := app.runJSON(exitOK, "audit", "--limit", "1"); len(found["changes"].([]any)) != 1 || found["more"] != true {
		t.Errorf("%v", found)
	}
	for _, none := range [][]string{{"--function", "shop/order"}, {"--caller", "eve"}, {"--to", "1h"}} {
		out, _ = app.run(exitOK, append([]string{"audit"}, none...)...)
		has(t, out, "no change")
	}
	app.run(exitUsage, "audit", "--function", "cart")
}
