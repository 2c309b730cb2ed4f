package adminapi_test

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// tokenFile has a token for each role, called as the role.
func tokenFile(t *testing.T) string {
	var text strings.Builder
	for _, role := range roles {
		fmt.Fprintf(&text, "%s-user %s %x\n", role, role, sha256.Sum256([]byte(role)))
	}
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

var roles = []string{"view", "read-payloads", "operate", "admin"}

// Each route is tried with each role on the worker that owns the address, and on one that forwards.
func TestEveryRouteWithEveryRole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		tokens := access.Config{Tokens: tokenFile(t)}
		forwarding := serve(t, app.Join("a"), adminapi.Config{}, tokens)
		owning := serve(t, app.Join("b", 0), adminapi.Config{}, tokens)
		body := `{"type": "io.statefun.types/string", "text": "Ada"}`
		address := pathOf(greeterAt("ada"))
		retry := `{"action": "retry", "filter": {"function": "example/greeter"}}`
		operation := strings.TrimPrefix(ask(t, "POST", owning+"/operations", retry, "Authorization", "Bearer admin").header.Get("Location"), adminapi.Prefix)
		admin := []string{"Authorization", "Bearer admin"}
		dry := await(t, owning, begin(t, owning, `{"action": "retry", "filter": {}, "dryRun": true}`, admin...), admin...)
		app.Called(greeting(time.Now().Add(-time.Minute), "", "Ada"), failedGreeting(time.Now().Add(-time.Second), "Ada"))
		now := time.Now().UTC().Format(time.RFC3339)
		routes := []route{
			{"GET", "/openapi.json", "", 0}, {"GET", "/openapi.yaml", "", 0},
			{"GET", "/application", "", 0}, {"GET", "/workers", "", 0}, {"GET", "/partitions", "", 0}, {"GET", "/endpoints", "", 0},
			{"GET", "/functions", "", 0}, {"GET", "/status", "", 0}, {"GET", "/backlog", "", 0}, {"GET", "/addresses", "", 0},
			{"GET", address, "", 0}, {"GET", address + "/state", "", 0}, {"GET", address + "/state/name", "", 0},
			{"GET", address + "/inputs", "", 0}, {"GET", address + "/timers", "", 0},
			{"PUT", address + "/state/name", body, 2}, {"DELETE", address + "/state/name", "", 2}, {"DELETE", address + "/timers/token", "", 2},
			{"GET", address + "/state/names/entries", "", 1}, {"GET", address + "/state/names/entry?key=Ada", "", 1},
			{"PUT", address + "/state/names/entry?key=Ada", body, 2}, {"DELETE", address + "/state/names/entry?key=Ada", "", 2},
			{"POST", address + "/send", body, 2}, {"POST", address + "/retry", "", 2}, {"POST", address + "/skip", "", 2},
			{"POST", address + "/pause", "", 2}, {"POST", address + "/resume", "", 2},
			{"POST", "/states", `{"values": [{"function": "example/greeter", "id": "ada", "state": "name", "type": "io.statefun.types/string", "bytes": "CgNBZGE="}]}`, 2},
			{"GET", "/calls", "", 0}, {"GET", address + "/calls", "", 0}, {"GET", "/calls/stored", "", 1}, {"GET", "/calls?wrote=mails&key=k", "", 1},
			{"GET", address + "/state?at=" + now, "", 0}, {"POST", address + "/revert?to=" + now, "", 2},
			{"GET", "/events?follow=false", "", 0}, {"GET", "/audit", "", 0}, {"GET", "/runs/failed", "", 0}, {"GET", "/runs/counts", "", 0},
			{"GET", "/runs/ended", "", 0}, {"GET", "/runs/stored", "", 0}, {"GET", "/runs/ended?reason=a", "", 1}, {"GET", "/runs/stored?reason=a", "", 1},
			{"GET", "/dead-letters", "", 0}, {"POST", "/dead-letters/0/1/replay", "", 2}, {"POST", "/dead-letters/0/1/drop", "", 2},
			{"POST", "/operations", retry, 2}, {"GET", "/operations", "", 0}, {"GET", operation, "", 0},
			{"GET", operation + "/failures", "", 0}, {"POST", operation + "/cancel", "", 2}, {"POST", "/operations/" + dry.ID + "/confirm", "", 2},
			{"POST", "/functions/example/greeter/pause", "", 2}, {"POST", "/functions/example/greeter/resume", "", 2},
			{"POST", "/functions/example/greeter/retry", "", 2},
			{"GET", "/http-egresses", "", 0}, {"GET", "/requests", "", 0}, {"GET", "/requests/17", "", 0},
			{"POST", "/requests/17/retry", "", 2}, {"POST", "/requests/17/end", "", 2},
		}
		for _, r := range routes {
			r.try(t, app, forwarding)
			r.try(t, app, owning)
			if a := ask(t, r.method, owning+r.path, r.body); a.status != http.StatusUnauthorized || a.header.Get("WWW-Authenticate") != "Bearer" {
				t.Errorf("%s %s without a token: %d %s", r.method, r.path, a.status, a.body)
			}
		}
		for _, made := range app.Changes() {
			if caller := made.Change.Caller; caller != "operate-user" && caller != "admin-user" {
				t.Errorf("changed by %q: %+v", caller, made)
			}
		}
	})
}

// route is a way to ask the API, and the first role that may.
type route struct {
	method, path, body string
	from               int
}

// try asks as each role, and as somebody who has none.
func (r route) try(t *testing.T, app *controltest.Application, base string) {
	t.Helper()
	for i, role := range append(roles, "nobody") {
		refill(app)
		a := ask(t, r.method, base+r.path, r.body, "Authorization", "Bearer "+role)
		if want := expected(role, i >= r.from); a.status != want && (want != http.StatusOK || a.status != http.StatusAccepted) {
			t.Errorf("%s %s as %s: status %d, want %d: %s", r.method, r.path, role, a.status, want, a.body)
		}
		if showsPayload := strings.Contains(a.body, "Ada") || strings.Contains(a.body, "CgNBZGE"); showsPayload && role == "view" {
			t.Errorf("%s %s as %s shows a value: %s", r.method, r.path, role, a.body)
		}
	}
}

// refill gives an address everything that a change may take away.
func refill(app *controltest.Application) {
	ada := greeterAt("ada")
	app.SetState(ada, "name", "io.statefun.types/string", []byte("\x0a\x03Ada"))
	app.SetEntry(ada, "names", mapstate.Type("text", "io.statefun.types/string"), "Ada", nil)
	app.Send(ada, "io.statefun.types/string", []byte("\x0a\x03Ada"))
	app.Fail(ada, "call http://localhost:8000/: status: status 500: there is no user Ada (1 attempt)")
	app.Delay(ada, "token", time.Now())
	given := letter(0, 1, "example/greeter")
	given.Reason, given.Detail = "undecodable", "Ada is not a whole number"
	given.Failures = &control.LetterFailures{Attempts: 2, FirstError: `answer refused: header timestamp is "Ada"`, LastError: "it met Ada"}
	given.Decoded = &control.Decoded{Value: `{"name":"Ada"}`, ValueSchema: "3"}
	app.GiveUp(given)
	app.Ask(control.OpenRequest{ID: "17", Address: "example/greeter/ada", Request: &control.Value{Size: 14, Bytes: []byte(`{"path":"Ada"}`)}})
}

func expected(role string, allowed bool) int {
	switch {
	case role == "nobody":
		return http.StatusUnauthorized
	case !allowed:
		return http.StatusForbidden
	}
	return http.StatusOK
}

// A worker that forwards has the role admin. Others cannot take somebody else's name with the header that it uses.
func TestOnlyAnAdminSpeaksForOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{Tokens: tokenFile(t)})
		path := base + pathOf(greeterAt("ada")) + "/pause"
		for _, tt := range []struct {
			token, role, caller string
			status              int
		}{
			{"view", "admin", "", 403}, {"operate", "admin", "operate-user", 200}, {"admin", "operate", "eve", 200}, {"admin", "view", "", 403},
		} {
			a := ask(t, "POST", path, "", "Authorization", "Bearer "+tt.token, "Statefun-Forwarded", "to=a&name=eve&address=10.0.0.1:1&role="+tt.role)
			if a.status != tt.status {
				t.Errorf("%+v: status %d: %s", tt, a.status, a.body)
			}
			if tt.caller == "" {
				continue
			}
			made := app.Changes()[len(app.Changes())-1].Change
			if made.Caller != tt.caller || !strings.HasPrefix(made.From, "10.0.0.1:1 through 127.0.0.1:") {
				t.Errorf("%+v: changed by %q from %q", tt, made.Caller, made.From)
			}
		}
	})
}

func TestPagesOfOtherSitesAreRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		path := base + pathOf(greeterAt("ada"))
		for _, tt := range []struct {
			name, method, path string
			header             []string
			status             int
		}{
			{"same site", "POST", path + "/pause", []string{"Sec-Fetch-Site", "same-origin"}, 200},
			{"another site", "POST", path + "/pause", []string{"Sec-Fetch-Site", "cross-site"}, 403},
			{"another origin", "POST", path + "/pause", []string{"Origin", "https://example.com"}, 403},
			{"a stream for another site", "GET", base + "/events", []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "cors"}, 403},
			{"a link on another site", "GET", path, []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate"}, 200},
			{"a name that leads here", "GET", path, []string{"Host", "example.com"}, 403},
			{"through a proxy", "GET", path, []string{"X-Forwarded-For", "10.0.0.1"}, 403},
		} {
			if a := ask(t, tt.method, tt.path, "", tt.header...); a.status != tt.status {
				t.Errorf("%s: status %d, want %d: %s", tt.name, a.status, tt.status, a.body)
			}
		}
	})
}

func TestPathsAndMethodsThatDoNotExist(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		if a := ask(t, "GET", base+"/adresses", ""); a.status != 404 ||
			!strings.Contains(a.body, "openapi.json") || a.header.Get("Content-Type") != "application/problem+json" {
			t.Errorf("%d %s", a.status, a.body)
		}
		if a := ask(t, "POST", base+"/functions", ""); a.status != 405 || a.header.Get("Allow") != "GET" {
			t.Errorf("%d %v %s", a.status, a.header, a.body)
		}
		if a := ask(t, "GET", base+"/addresses/example/greeter/%ff", ""); a.status != 400 || !strings.Contains(a.body, "UTF-8") {
			t.Errorf("%d %s", a.status, a.body)
		}
		if a := ask(t, "HEAD", base+"/functions", ""); a.status != 200 || a.body != "" {
			t.Errorf("%d %s", a.status, a.body)
		}
	})
}

// A worker cannot show the caller's certificate to another worker. It shows its own, and says who the caller is.
func TestACallerWithACertificateIsKnownToTheOwner(t *testing.T) {
	synctest.Test(t, testACallerWithACertificateIsKnownToTheOwner)
}

func testACallerWithACertificateIsKnownToTheOwner(t *testing.T) {
	ca := certs.NewAuthority(t)
	mutualTLS := func(name, role string) access.Config {
		pair := ca.Issue(t, certs.Request{Name: name, Organization: role})
		return access.Config{ClientCA: ca.File, TLSCert: pair.CertFile, TLSKey: pair.KeyFile}
	}
	app := controltest.New(1)
	base := serve(t, app.Join("a"), adminapi.Config{}, mutualTLS("a", "admin"))
	serve(t, app.Join("b", 0), adminapi.Config{}, mutualTLS("b", "admin"))
	for role, want := range map[string]int{"view": http.StatusForbidden, "operate": http.StatusOK} {
		guard, err := access.New(mutualTLS("ada", role), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		client := &http.Client{Transport: &http.Transport{DialContext: dial, TLSClientConfig: guard.ClientTLS(), DisableKeepAlives: true}}
		resp, err := client.Post(base+pathOf(greeterAt("ada"))+"/pause", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("as %s: %s", role, resp.Status)
		}
	}
	if made := app.Changes(); len(made) != 1 || made[0].Change.Caller != "ada" {
		t.Errorf("changes %+v", made)
	}
}
