package httpin

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const pageOrigin = "https://shop.example"

func withOrigin(in *module.HTTPIngress) { in.Origins = []string{pageOrigin} }

// has checks the status, and pairs of a header and its value.
func (c *client) has(status int, headers ...string) {
	c.t.Helper()
	c.gets(status, "")
	for i := 0; i < len(headers); i += 2 {
		if got := strings.Join(c.answer.Header().Values(headers[i]), ", "); got != headers[i+1] {
			c.t.Errorf("status %d has %s: %q, want %q", status, headers[i], got, headers[i+1])
		}
	}
}

func (w *fake) preflight(path, origin string) *client {
	return w.request("OPTIONS", path, "", "Origin", origin, "Access-Control-Request-Method", "PUT", "Access-Control-Request-Headers", "authorization,prefer")
}

func TestOnlyPagesOfTheNamedOriginsMayAsk(t *testing.T) {
	const allow = "Access-Control-Allow-Origin"
	inBubble(t, func(t *testing.T, a *application, plain *fake) {
		plain.preflight(pay, pageOrigin).has(403, allow, "")
		plain.request("POST", pay, "1", "Origin", pageOrigin).has(200, allow, "", "Vary", "")
		w := a.join("b", func(in *module.HTTPIngress) { withHook(t)(in); withOrigin(in) })
		for _, path := range []string{pay, "/shop/log/x", "/no/such/function"} {
			w.preflight(path, pageOrigin).has(204, allow, pageOrigin, "Access-Control-Allow-Headers", "authorization,prefer",
				"Access-Control-Allow-Methods", allowedMethods, "Access-Control-Allow-Credentials", "")
		}
		for _, origin := range []string{"null", "http://shop.example", pageOrigin + ":8443", pageOrigin + ".example"} {
			w.preflight(pay, origin).gets(403, "under origins")
			w.request("GET", "/shop/log/x", "", "Origin", origin).has(401, allow, "", "Vary", "Origin")
		}
	})
}

func TestAPageReadsEveryAnswerWithItsHeaders(t *testing.T) {
	tokens := withHook(t)
	readAtBoth(t, func(in *module.HTTPIngress) { tokens(in); withOrigin(in) }, func(t *testing.T, a *application, w *fake) {
		a.store("c-7", "balance", values.Long, "500")
		a.owner.Load().function = nil
		for _, c := range []struct {
			method, path, token, header string
			status                      int
		}{
			{"GET", pay, "s3:cret", "Etag", 200}, {"GET", pay + "0", "s3:cret", "Etag", 404}, {"GET", pay, "wrong", "Www-Authenticate", 401},
			{"POST", pay, "", "Location", 202}, {"POST", "/shop/log/x", "s3:cret", "", 204}, {"DELETE", pay, "", "Allow", 405}, {"GET", "/", "s3:cret", "", 404},
		} {
			got := w.request(c.method, c.path, "1", "Origin", pageOrigin, "Authorization", "Bearer "+c.token, "Prefer", "respond-async")
			got.has(c.status, "Access-Control-Allow-Origin", pageOrigin, "Vary", "Origin")
			if exposed := got.answer.Header().Get("Access-Control-Expose-Headers"); !strings.Contains(exposed, c.header) {
				t.Errorf("%+v exposes only %q", c, exposed)
			}
		}
	})
}

func TestTheHeadersOfAFunctionAllowNoOtherOrigin(t *testing.T) {
	readAtBoth(t, withOrigin, func(_ *testing.T, a *application, w *fake) {
		a.owner.Load().function = func(w *fake, m message) {
			w.send(*m.caller, httpout.AnswerType, `{"headers":{"access-control-allow-origin":"*","vary":"Accept"}}`)
		}
		w.request("POST", pay, "1", "Origin", pageOrigin).has(200, "Access-Control-Allow-Origin", pageOrigin, "Vary", "Accept, Origin")
		w.request("POST", pay, "1", "Origin", "https://other.example").has(200, "Access-Control-Allow-Origin", "")
	})
}

func TestAPageOfANamedOriginMaySendForms(t *testing.T) {
	change := func(in *module.HTTPIngress) { withOrigin(in); in.Functions[0].ValueType = protocol.WebRequestType }
	readAtBoth(t, change, func(_ *testing.T, _ *application, w *fake) {
		for origin, status := range map[string]int{pageOrigin: 200, "https://other.example": 403} {
			w.request("POST", pay, "a=1", "Content-Type", "text/plain", "Origin", origin, "Sec-Fetch-Site", "cross-site").gets(status, "")
		}
	})
}
