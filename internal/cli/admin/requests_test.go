package admin_test

import (
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestHTTPRequestsOfFunctionsAreListedRetriedAndEnded(t *testing.T) {
	virtual.Test(t, testHTTPRequestsOfFunctionsAreListedRetriedAndEnded)
}

func testHTTPRequestsOfFunctionsAreListedRetriedAndEnded(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	out, _ := app.Run(clitest.ExitOK, "requests")
	clitest.Has(t, out, "no open request")
	next := time.Now().Add(30 * time.Second).UTC()
	sent := `{"path": "charges"}`
	app.Ask(control.OpenRequest{
		ID: "0a1b", Egress: "shop/bank", Address: "shop/cart/Bob 7", Since: time.Now().Add(-time.Hour).UTC(), Bytes: 210, Attempts: 3, NextTry: &next,
		LastError: "status 500\nInternal Server Error", Request: &control.Value{Type: "statefun.http/Request", Size: len(sent), Bytes: []byte(sent)},
	})
	app.Ask(control.OpenRequest{ID: "0c2d", Key: "pay 17", Share: "a & b", Egress: "shop/post", Address: "shop/cart/ada", Partition: 3, Since: time.Now().UTC()})
	out, _ = app.Run(clitest.ExitOK, "requests")
	clitest.Has(t, out, "REQUEST  EGRESS     OF                 SENT     BYTES  STATUS   ATTEMPTS  NEXT TRY  KEY       SHARE    LAST ATTEMPT",
		"0a1b     shop/bank  'shop/cart/Bob 7'  60m ago  210    waiting  3         in ", "status 500 Internal Server Error", "'pay 17'  'a & b'")
	if strings.Index(out, "0a1b") > strings.Index(out, "0c2d") {
		t.Errorf("the oldest is not the first:\n%s", out)
	}
	for _, filter := range [][]string{{"--egress", "shop/post"}, {"--address", "shop/cart/ada"}, {"--key", "pay 17"}, {"--share", "a & b"}} {
		if found := app.RunJSON(clitest.ExitOK, append([]string{"requests"}, filter...)...); len(found["requests"].([]any)) != 1 {
			t.Errorf("%q: %v", filter, found)
		}
	}
	out, _ = app.Run(clitest.ExitOK, "address", "shop/cart/ada")
	clitest.Has(t, out, "open HTTP requests:", "0c2d")
	if strings.Contains(out, "0a1b") {
		t.Errorf("an address shows the request of another one:\n%s", out)
	}
	out, _ = app.Run(clitest.ExitOK, "requests", "--limit", "1")
	clitest.Has(t, out, "There are more")
	out, _ = app.Run(clitest.ExitOK, "requests", "0c2d")
	clitest.Has(t, out, "share: a & b")
	app.Run(clitest.ExitUsage, "requests", "--yes", "--end", "--share", "a & b")
	out, _ = app.Run(clitest.ExitOK, "requests", "0a1b")
	clitest.Has(t, out, "0a1b: waiting, to shop/bank, of 'shop/cart/Bob 7', sent 60m ago", "3 attempts, the last one: status 500 Internal", sent,
		"statefun-kafka requests 0a1b --retry --admin "+app.URL, "statefun-kafka requests 0a1b --end")
	out, _ = app.Run(clitest.ExitOK, "requests", "0a1b", "--end", "--dry-run")
	clitest.Has(t, out, "nothing was changed")
	_, stderr := app.Run(clitest.ExitUsage, "requests", "0a1b", "--retry")
	clitest.Has(t, stderr, "--yes")
	if n := len(app.Changes()); n > 0 {
		t.Fatalf("%d changes were made that nobody agreed to", n)
	}
	app.Run(clitest.ExitOK, "requests", "0a1b", "--retry", "--yes")
	_, stderr = app.Run(clitest.ExitConflict, "requests", "0a1b", "--retry", "--yes")
	clitest.Has(t, stderr, "an attempt is under way")
	app.Run(clitest.ExitOK, "requests", "0a1b", "--end", "--yes")
	app.Run(clitest.ExitNotFound, "requests", "0a1b")
	if n := len(app.Changes()); n != 2 {
		t.Errorf("%d changes were made, want 2", n)
	}
	for _, wrong := range [][]string{{"--retry"}, {"0c2d", "--retry", "--end"}, {"0c2d", "--key", "x"}, {"--address", "shop/cart"}, {"--egress", "bank"}, {"1", "2"}} {
		app.Run(clitest.ExitUsage, append([]string{"requests", "--yes"}, wrong...)...)
	}
}

func TestStatusNamesAServiceThatIsDown(t *testing.T) {
	virtual.Test(t, testStatusNamesAServiceThatIsDown)
}

func testStatusNamesAServiceThatIsDown(t *testing.T) {
	app := clitest.ServeApplication(t, access.Config{})
	app.Worker.Services = []control.HTTPEgress{
		{Egress: "shop/bank", OpenRequests: 12, Down: &control.ServiceDown{Since: time.Now().Add(-5 * time.Minute), Why: "connection refused"}},
	}
	out, _ := app.Run(clitest.ExitFailure, "status", "--check")
	clitest.Has(t, out, "the service of HTTP egress shop/bank accepts no requests, and 12 requests wait, since 5m: connection refused",
		"next: Start the service", "statefun-kafka requests --egress shop/bank --admin "+app.URL)

	busy := clitest.ServeApplication(t, access.Config{})
	busy.Worker.Services = []control.HTTPEgress{
		{Egress: "shop/bank", OpenRequests: 12, Down: &control.ServiceDown{Since: time.Now().Add(-5 * time.Minute), Why: "status 403", Busy: true}},
	}
	out, _ = busy.Run(clitest.ExitFailure, "status", "--check")
	clitest.Has(t, out, "next: The service runs, but is busy")
}
