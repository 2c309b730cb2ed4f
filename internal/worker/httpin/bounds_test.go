package httpin

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// stall sends a text on a connection to the worker's ingress, and nothing more.
func (w *fake) stall(text string) {
	ours, theirs := net.Pipe()
	listener := &oneConnection{connections: make(chan net.Conn, 1)}
	listener.connections <- theirs
	go w.servers[0].http.Serve(w.metrics.clients.Listener(listener))
	w.app.t.Cleanup(func() { ours.Close(); listener.Close(); time.Sleep(time.Second) }) // net/http waits a moment before it closes
	go io.WriteString(ours, text)
	synctest.Wait()
}

func TestABodyTakesMemoryAsItComesAndNoPlace(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		w.servers[0].MaxBodyBytes, w.servers[0].MaxOpen = w.budget.Limit(), 1
		w.servers[0].functions[account].Anonymous = true // a pipe has no address of this machine
		head := fmt.Sprintf("POST %s HTTP/1.1\r\nHost: shop\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", pay, w.budget.Limit())
		w.stall(head)
		silent := w.metrics.clients.Used().Bytes
		w.stall(head + strings.Repeat("1", 100_000))
		if sending := w.metrics.clients.Used().Bytes - silent; silent > 32<<10 || sending < 100_000 || w.budget.Used() != 0 {
			t.Errorf("a silent client holds %d bytes, one that sends %d, and they have %d of the read budget", silent, sending, w.budget.Used())
		}
		w.request("POST", pay, `1`).gets(200, "1")
	})
}

func compressed(coding, text string) string {
	var b bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&b)
	if coding == "deflate" {
		w = zlib.NewWriter(&b)
	}
	io.WriteString(w, text)
	w.Close()
	return b.String()
}

func TestCompressedBodies(t *testing.T) {
	inBubble(t, func(_ *testing.T, a *application, owner *fake) {
		zipped, most := compressed("gzip", `{"cents":5}`), strings.Repeat("7", 1000)
		for _, w := range []*fake{owner, a.join("b", nil)} {
			for _, c := range []struct {
				coding, body string
				status       int
				says         string
			}{
				{"gzip", zipped, 200, `{"cents":5}`}, {"X-GZIP", zipped, 200, `{"cents":5}`}, {"deflate", compressed("deflate", "6"), 200, "6"},
				{"identity", "8", 200, "8"}, {"utf-8", "9", 200, "9"},
				{"gzip", compressed("gzip", most), 200, most}, {"gzip", compressed("gzip", most+"7"), 413, "maxBody"},
				{"gzip", strings.Repeat(compressed("gzip", ""), 100), 413, "maxBody"},
				{"gzip", zipped[:len(zipped)-1], 400, "valid gzip"}, {"gzip", `{"cents":5}`, 400, "valid gzip"},
				{"br", "1", 415, "Content-Encoding br"}, {"gzip, gzip", compressed("gzip", zipped), 415, "once"},
			} {
				w.request("POST", pay, c.body, "Content-Encoding", c.coding).gets(c.status, c.says)
			}
		}
	})
}

// withHook gives an ingress tokens, and lets everybody send to shop/account.
func withHook(t *testing.T) func(*module.HTTPIngress) {
	tokens := filepath.Join(t.TempDir(), "tokens")
	lines := fmt.Appendf(nil, "shop client %x\nbank client %x\n", sha256.Sum256([]byte("s3:cret")), sha256.Sum256([]byte("a+b/c=")))
	if err := os.WriteFile(tokens, lines, 0o600); err != nil {
		t.Fatal(err)
	}
	return func(in *module.HTTPIngress) { in.Tokens, in.MaxOpen, in.Functions[0].Anonymous = tokens, 4, true }
}

func TestAnonymousSenders(t *testing.T) {
	inBubble(t, func(t *testing.T, a *application, _ *fake) {
		w, other := a.join("b", withHook(t)), a.join("c", withHook(t))
		a.own(w)
		w.request("POST", pay, `1`).gets(200, "1")
		other.request("POST", pay, `2`, "Authorization", "Signature of the sender").gets(200, "2")
		there, missing := w.request("POST", "/shop/log/x", `1`), w.request("POST", "/shop/none/x", `1`)
		there.gets(401, "token")
		missing.gets(401, there.answer.Body.String())

		w.function = nil
		w.request("POST", pay, `1`).waits()
		w.request("POST", pay, `1`).waits()
		w.request("POST", pay, `1`).gets(503, `"this request was not accepted: try again in a second"`)
		w.request("POST", "/shop/log/x", `1`, "Authorization", "Bearer s3:cret").gets(204, "")
	})
}

func TestATokenInTheURLOfASender(t *testing.T) {
	inBubble(t, func(t *testing.T, a *application, _ *fake) {
		w, other := a.join("b", withHook(t)), a.join("c", withHook(t))
		a.own(w)
		basic := func(pair string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(pair)) }
		asked := w.request("POST", "/shop/log/x", `1`)
		asked.gets(401, "")
		if got := fmt.Sprint(asked.answer.Header().Values("WWW-Authenticate")); got != `[Bearer Basic realm="token"]` {
			t.Errorf("the challenges are %s", got)
		}
		other.request("POST", "/shop/log/x", `1`, "Authorization", basic("any:s3:cret")).gets(204, "")
		other.request("POST", "/shop/log/x?access_token=s3%3Acret", `1`).gets(204, "")
		other.request("POST", "/shop/log/x?access_token=a+b/c=", `1`).gets(204, "")
		w.request("POST", "/shop/log/x?access_token=wrong", `1`).gets(401, "")
		w.request("POST", "/shop/log/x", `1`, "Authorization", basic("any:wrong")).gets(401, "")
		w.request("POST", "/shop/log/x", `1`, "Authorization", basic("any:s3:cret"), "Origin", "https://other.example").gets(401, "")
	})
}

func TestAStrangerLearnsNothingOfTheInside(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		w.failure = errors.New("topic of shop.yaml waits")
		for path, status := range map[string]int{"/readyz": 503, pay: 403} {
			answer := httptest.NewRecorder()
			w.servers[0].ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
			if answer.Code != status || strings.Contains(answer.Body.String(), "shop.yaml") {
				t.Errorf("%s: status %d, %s", path, answer.Code, answer.Body)
			}
		}
	})
}
