package console_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// tag is a text of a user that would be a part of the page if the page did not write it as text.
const tag = `<b id="ada">`

// shop is an application of one worker with something on each page, all of it with a text.
func shop(text string) (*controltest.Application, *controltest.Worker, protocol.Address) {
	app := controltest.New(1)
	w := app.Join("worker"+text, 0)
	at := protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart" + text}, ID: "id" + text}
	app.SetState(at, "state"+text, "type"+text, []byte("value"+text))
	app.Send(at, "type"+text, []byte("message"+text))
	app.Delay(at, "token"+text, time.Now().Add(time.Hour))
	app.Fail(at, "error"+text)
	app.GiveUp(control.DeadLetter{LetterPosition: control.LetterPosition{Offset: 7}, Time: time.Now(),
		Reason: "reason" + text, Detail: "detail" + text, Function: at.Type.String(), Key: at.ID,
		Failures: &control.LetterFailures{Attempts: 2, LastError: "last error" + text},
		Value:    control.Value{Type: "type" + text, Size: 6, Bytes: []byte("letter" + text)}})
	app.GiveUp(control.DeadLetter{LetterPosition: control.LetterPosition{Offset: 6}, Time: time.Now(), Detail: "detail" + text,
		Decoded: &control.Decoded{Key: "decoded key" + text, Value: "decoded" + text, ValueSchema: "3", Unavailable: "no registry" + text}})
	app.Ask(control.OpenRequest{ID: "17", Key: "key" + text, Egress: "shop/egress" + text, Address: at.String(), Attempts: 1, LastError: "refused" + text,
		Request: &control.Value{Size: 5, Bytes: []byte("value" + text)}})
	w.Services = []control.HTTPEgress{{Egress: "shop/egress" + text, URL: "url" + text, Down: &control.ServiceDown{Since: time.Now(), Why: "down" + text},
		Troubles: []control.ServiceTrouble{{Failed: true, Since: time.Now(), Requests: 30, Detail: "status 401" + text, Advice: "renew" + text}}}}
	return app, w, at
}

// query leads to an address.
func query(at protocol.Address, more ...string) string {
	q := url.Values{"function": {at.Type.String()}, "id": {at.ID}, "name": {strings.Join(more, "")}}
	return "?" + q.Encode()
}

func TestPagesShowWhatThereIsAndTextsOfUsersAsText(t *testing.T) {
	synctest.Test(t, testPagesShowWhatThereIsAndTextsOfUsersAsText)
}

func testPagesShowWhatThereIsAndTextsOfUsersAsText(t *testing.T) {
	_, w, at := shop(tag)
	v := serve(t, w, access.Config{})
	v.press(t, v.get(t, "/address"+query(at)), "retry", nil) // for the list of changes
	shown := strings.NewReplacer(tag, "&lt;b id=&#34;ada&#34;&gt;")
	for path, texts := range map[string][]string{
		"/":                                     {"shop/cart" + tag, "detail" + tag},
		"/addresses":                            {"shop/cart" + tag, "id" + tag},
		"/address" + query(at):                  {"id" + tag, "state" + tag, "value" + tag, "message" + tag, "token" + tag, "type" + tag, "/requests?address=shop"},
		"/state" + query(at, "state", tag):      {"id" + tag, "state" + tag, "value" + tag},
		"/message" + query(at):                  {"id" + tag},
		"/function?name=shop/cart%3Cb%20id=%22": {`shop/cart&lt;b id=&#34;`, "This function has no backlog"},
		"/dead-letters":                         {"reason" + tag, "detail" + tag, "last error" + tag, "letter" + tag, "0/7", "decoded key" + tag, "decoded" + tag, "no registry" + tag},
		"/requests":                             {"key" + tag, "egress" + tag, "id" + tag, "refused" + tag, "url" + tag, "down" + tag},
		"/service?name=" + url.QueryEscape("shop/egress"+tag): {"key" + tag, "egress" + tag, "id" + tag, "refused" + tag, "down" + tag, "30 requests have failed", "status 401" + tag, "renew" + tag},
		"/workers": {"worker" + tag},
		"/changes": {"local retried shop/cart" + tag},
	} {
		page := v.get(t, path)
		if strings.Contains(page, "<b ") {
			t.Errorf("%s has a text of a user as a part of the page: %s", path, page)
		}
		for _, text := range texts {
			if !strings.Contains(page, shown.Replace(text)) {
				t.Errorf("%s does not show %s: %s", path, text, page)
			}
		}
	}
}

// tokens is a file with a token for each role, which is its name.
func tokens(t *testing.T, roles ...string) access.Config {
	t.Helper()
	var text strings.Builder
	for _, role := range roles {
		fmt.Fprintf(&text, "%s-user %s %x\n", role, role, sha256.Sum256([]byte(role)))
	}
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return access.Config{Tokens: path}
}

func TestEachRoleSeesWhatItMay(t *testing.T) { synctest.Test(t, testEachRoleSeesWhatItMay) }

func testEachRoleSeesWhatItMay(t *testing.T) {
	_, w, at := shop("")
	v := serve(t, w, tokens(t, "view", "read-payloads", "operate"))
	for _, tt := range []struct {
		role             string
		values, operates bool
	}{{"view", false, false}, {"read-payloads", true, false}, {"operate", true, true}} {
		v.cookies = nil
		v.send(t, http.MethodPost, "/login", url.Values{"token": {tt.role}})
		for _, path := range []string{"/", "/addresses", "/address" + query(at), "/dead-letters", "/requests", "/function?name=shop/cart"} {
			page := v.get(t, path)
			if secret := regexp.MustCompile(">(value|message|letter|decoded)<").FindString(page); secret != "" && !tt.values {
				t.Errorf("%s is shown %s on %s", tt.role, secret, path)
			}
			if offers := strings.Contains(page, `action="/change"`) || strings.Contains(page, `action="/operation"`); offers != (tt.operates && path != "/") {
				t.Errorf("%s is offered changes on %s: %v", tt.role, path, offers)
			}
		}
		if page := v.get(t, "/address"+query(at)); strings.Contains(page, ">value<") != tt.values {
			t.Errorf("%s is shown the state: %v", tt.role, !tt.values)
		}
		for _, path := range []string{"/state" + query(at, "state"), "/message" + query(at)} {
			if w := v.send(t, http.MethodGet, path, nil); (w.Code == http.StatusOK) != tt.operates {
				t.Errorf("%s gets the form %s with status %d", tt.role, path, w.Code)
			}
		}
	}
}

func TestPagesThatCannotBeShownSayWhy(t *testing.T) {
	synctest.Test(t, testPagesThatCannotBeShownSayWhy)
}

func testPagesThatCannotBeShownSayWhy(t *testing.T) {
	app, w, _ := shop("")
	v := serve(t, w, access.Config{})
	for _, tt := range []struct {
		method, path string
		header       []string
		status       int
		says         string
	}{
		{"GET", "/adresses", nil, 404, "no page /adresses"},
		{"GET", "/address?function=cart&id=ada", nil, 422, "a function is named NAMESPACE/NAME"},
		{"GET", "/addresses?function=cart", nil, 422, "a function is named NAMESPACE/NAME"},
		{"GET", "/operation?id=worker-1", nil, 404, "there is no operation"},
		{"GET", "/service?name=shop/post", nil, 404, "no HTTP egress shop/post"},
		{"POST", "/change", nil, 400, "The console cannot"},
		{"POST", "/change", []string{"Sec-Fetch-Site", "cross-site"}, 403, "Nothing was changed"},
		{"GET", "/", []string{"Host", "example.com", "X-Forwarded-For", "10.0.0.1"}, 403, "a proxy has sent this request"},
	} {
		if w := v.send(t, tt.method, tt.path, url.Values{}, tt.header...); w.Code != tt.status || !strings.Contains(w.Body.String(), tt.says) {
			t.Errorf("%s %s: %d, want %d with %q: %s", tt.method, tt.path, w.Code, tt.status, tt.says, w.Body)
		}
	}
	if n := len(app.Changes()); n > 0 {
		t.Errorf("%d changes were made", n)
	}
	w.Err = errors.New("the worker has not started")
	if w := v.send(t, http.MethodGet, "/dead-letters", nil); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "A part is missing: ") {
		t.Errorf("without an answer of the worker: %d %s", w.Code, w.Body)
	}
	w.Err = control.ErrNotRunning
	if w := v.send(t, http.MethodGet, "/address?function=shop/cart&id=id", nil); w.Code != http.StatusServiceUnavailable || w.Header().Get("Refresh") == "" {
		t.Errorf("a page that will be there in a moment: %d %v", w.Code, w.Header())
	}
}

func TestFilesOfThePagesAreLoadedOnce(t *testing.T) {
	synctest.Test(t, testFilesOfThePagesAreLoadedOnce)
}

func testFilesOfThePagesAreLoadedOnce(t *testing.T) {
	_, w, _ := shop("")
	v := serve(t, w, access.Config{})
	first := v.send(t, http.MethodGet, "/static/console.css", nil)
	if again := v.send(t, http.MethodGet, "/static/console.css", nil, "If-None-Match", first.Header().Get("ETag")); first.Code != http.StatusOK ||
		again.Code != http.StatusNotModified {
		t.Errorf("%d, then %d", first.Code, again.Code)
	}
}
