package httpin

import (
	"crypto/sha256"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestWhatAFunctionGets(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		var got message
		w.function = func(w *fake, m message) { got = m; echo(w, m) }
		text := string(protocol.SimpleString([]byte("hi")))
		for _, c := range []struct {
			kind, body      string
			status          int
			typename, value string
		}{
			{"application/json", `{"a": 1}`, 200, "shop/Pay", `{"a": 1}`},
			{"Application/JSON; charset=utf-8", `1`, 200, "shop/Pay", `1`},
			{"application/vnd.shop/Refund", `x`, 200, "shop/Refund", `x`},
			{"application/vnd.io.statefun.types/string", `hi`, 200, protocol.TypeString, text},
			{"application/vnd.io.statefun.types/int", `hi`, 400, "", ""},
			{"application/json", "\uFEFF{}", 200, "shop/Pay", `{}`},
			{"application/cloudevents+json; charset=UTF-8", `{}`, 200, "shop/Pay", `{}`},
			{"application/vnd.api+json", `{}`, 200, "shop/Pay", `{}`},
			{"application/json; charset", `{}`, 200, "shop/Pay", `{}`},
			{"text/plain; a=application/b+json", `{}`, 415, "", ""},
			{"multipart/form-data; boundary=+json", `{}`, 415, "", ""},
			{"application/json", `{"a": 1`, 400, "", ""},
			{"application/json", ``, 400, "", ""},
			{"application/vnd.shop/Refund", ``, 200, "shop/Refund", ``},
			{"application/vnd.shop", `1`, 415, "", ""},
			{"application/vnd.statefun.http/Answer", `{"status":201}`, 415, "", ""}, // else a client could pay with an answer of the bank
			{"", `1`, 415, "", ""},
			{"text/plain", `1`, 415, "", ""},
			{"application/x-www-form-urlencoded", `a=1`, 415, "", ""},
		} {
			got = message{}
			w.request("POST", pay, c.body, "Content-Type", c.kind).gets(c.status, "")
			if got.typename != c.typename || got.value != c.value {
				t.Errorf("%s %s: the function got %+v", c.kind, c.body, got)
			}
		}
		w.request("PUT", pay, `1`).gets(400, "PUT needs an Idempotency-Key")
		w.request("POST", "/shop/log/a", `1`, "Content-Type", "application/vnd.shop/Refund").gets(415, "")
	})
}

func TestPathsAndHeadersThatAreWrong(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		for _, c := range []struct {
			method, path string
			name, value  string
			status       int
			says         string
		}{
			{"POST", "/", "", "", 404, "/NAMESPACE/NAME/ID"},
			{"POST", "/shop/account/", "", "", 404, "/NAMESPACE/NAME/ID"},
			{"POST", "/shop/cart/7", "", "", 404, `shop/cart`},
			{"POST", "/statefun.http/0/7", "", "", 404, `statefun.http/0`},
			{"POST", "/shop/gone/7", "", "", 404, "no endpoint"},
			{"POST", "/shop/account/%ff", "", "", 400, "UTF-8"},
			{"DELETE", pay, "", "", 405, "POST"},
			{"OPTIONS", pay, "", "", 405, "POST"},
			{"POST", pay, "Idempotency-Key", `""`, 400, "empty"},
			{"POST", pay, "Idempotency-Key", strings.Repeat("k", 256), 400, "255"},
			{"POST", pay, "X-Forwarded-For", "10.0.0.1", 403, "name a file of them with tokens"},
		} {
			w.request(c.method, c.path, `1`, c.name, c.value).gets(c.status, c.says)
		}
		if addresses := w.task.Queues.Addresses(); addresses > 0 {
			t.Errorf("%d addresses got a message", addresses)
		}
	})
}

func TestClientsNeedTheirTokens(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	lines := ""
	for _, name := range []string{"web", "app"} {
		lines += fmt.Sprintf("%s view %x\n", name, sha256.Sum256([]byte("token of "+name)))
	}
	if err := os.WriteFile(path, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	inBubble(t, func(t *testing.T, a *application, w *fake) {
		b := a.join("b", func(in *module.HTTPIngress) { in.Tokens = path })
		a.own(b)
		b.function = func(w *fake, m message) { echo(w, m) }
		b.request("POST", pay, `1`).gets(401, "Authorization: Bearer TOKEN")
		b.request("POST", pay, `1`, "Authorization", "Bearer wrong").gets(401, "")
		b.request("POST", pay, `1`, "Authorization", "Bearer token of web", "Idempotency-Key", "17").gets(200, "1")
		b.request("POST", pay, `2`, "Authorization", "Bearer token of app", "Idempotency-Key", "17").gets(200, "2") // keys belong to a token
		b.function = nil
		later := b.request("POST", pay, `1`, "Authorization", "Bearer token of web", "Prefer", "respond-async")
		later.gets(202, "")
		place := later.answer.Header().Get("Location")
		b.request("GET", place, "", "Authorization", "Bearer token of app").gets(404, "no such request")
		b.request("GET", place, "", "Authorization", "Bearer token of web", "Prefer", "wait=0").gets(202, "")
	})
}

func TestPreferences(t *testing.T) {
	s := &server{HTTPIngress: &module.HTTPIngress{Wait: 30 * time.Second}}
	for header, want := range map[string]time.Duration{
		"": 30 * time.Second, "wait=5": 5 * time.Second, "Wait=100": 30 * time.Second, "respond-async": 0, "respond-async, wait=10": 10 * time.Second,
		`return=minimal; foo="some parameter", wait=1`: time.Second,
		"wait=1.5": 30 * time.Second, "wait=soon, respond-async": 0, "wait=-1, wait=2": 2 * time.Second, "respond-async, wait=99999999999": 30 * time.Second,
	} {
		if got := s.wait(map[string][]string{"Prefer": {header}}, forwarded{}); got != want {
			t.Errorf("%q: %s, want %s", header, got, want)
		}
	}
}

// Who has a token may reach the admin address, and say there what a worker says. He must not take the request of another client over, even if he
// knows its number.
func TestAForwardedRequestLeavesThoseOfOthersAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newApplication(t)
		tokens := filepath.Join(t.TempDir(), "tokens")
		if err := os.WriteFile(tokens, fmt.Appendf(nil, "ada view %x\nbob view %x\n", sha256.Sum256([]byte("a")), sha256.Sum256([]byte("b"))), 0o600); err != nil {
			t.Fatal(err)
		}
		w := a.join("a", func(in *module.HTTPIngress) { in.Tokens = tokens })
		a.own(w)
		defer w.End()
		var got []message
		w.function = func(_ *fake, m message) { got = append(got, m) }
		later := w.request("POST", pay, `1`, "Authorization", "Bearer a", "Prefer", "respond-async")
		later.gets(202, "")
		a.own(w) // as after an abort: the request is on disk only
		_, number, _ := strings.Cut(later.answer.Header().Get("Location"), "=")

		r := httptest.NewRequestWithContext(t.Context(), "POST", Prefix+pay, strings.NewReader("2"))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer b")
		f := forwarded{to: "a", number: number, ingress: "0", path: pay}
		r.Header.Set(forwardedHeader, f.header())
		answer := httptest.NewRecorder()
		w.Service.ServeHTTP(answer, r)
		if answer.Code != 404 || len(got) != 1 {
			t.Errorf("bob gets the status %d, and the function %d messages", answer.Code, len(got))
		}
		w.do(func() { w.send(*got[0].caller, "shop/Paid", "3") })
		w.request("GET", pay+"?request="+number, "", "Authorization", "Bearer a").gets(200, "3")
		w.request("GET", pay+"?request="+number, "", "Authorization", "Bearer b").gets(404, "")
	})
}

func TestATokenInTheQueryCountsBesideTheSendersOwnAuthorization(t *testing.T) {
	readAtBoth(t, withHook(t), func(_ *testing.T, _ *application, w *fake) {
		for _, own := range []string{"HMAC c2lnbmF0dXJl", "Bearer a.b.c", "Basic YTpi"} {
			w.request("POST", "/shop/log/x?access_token=s3:cret", "1", "Authorization", own).gets(204, "")
			w.request("POST", "/shop/log/x?access_token=wrong", "1", "Authorization", own).gets(401, "not in the worker's token file")
			w.request("POST", "/shop/log/x?a=1", "1", "Authorization", own).gets(401, "")
		}
		w.request("POST", "/shop/log/x?access_token=wrong", "1", "Authorization", "Bearer s3:cret").gets(204, "")
	})
}
