package adminapi_test

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

var greeter = protocol.TypeName{Namespace: "example", Name: "greeter"}

// serve serves the admin API of a worker until the test ends, and returns its address.
func serve(t *testing.T, w *controltest.Worker, c adminapi.Config, a access.Config) string {
	t.Helper()
	_, url := serveAPI(t, w, c, a)
	return url
}

func serveAPI(t *testing.T, w *controltest.Worker, c adminapi.Config, a access.Config) (api *adminapi.Server, url string) {
	t.Helper()
	c.Logger, c.Dial = slog.New(slog.NewTextHandler(t.Output(), nil)), dial
	if c.Worker == nil {
		c.Worker = w
	}
	var err error
	if c.Access, err = access.New(a, c.Logger); err != nil {
		t.Fatal(err)
	}
	if api, err = adminapi.New(c); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	if encrypted := c.Access.ServerTLS(); encrypted != nil {
		url = "https://" + startOn(t, tls.NewListener(listen(t), encrypted), api)
	} else {
		url = start(t, api)
	}
	w.Advertise(url)
	return api, url + adminapi.Prefix
}

// answer is what came back for a request.
type answer struct {
	status int
	header http.Header
	body   string
}

// into reads the body as JSON.
func (a answer) into(t *testing.T, v any) {
	t.Helper()
	if a.status != http.StatusOK {
		t.Fatalf("status %d: %s", a.status, a.body)
	}
	if err := json.Unmarshal([]byte(a.body), v); err != nil {
		t.Fatalf("%v: %s", err, a.body)
	}
}

// client is for one request: in a bubble a connection cannot be taken over from the request before, which may be of another test.
func client() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

// ask sends a request; header has names and values in turn.
func ask(t *testing.T, method, url, body string, header ...string) answer {
	t.Helper()
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
		if header[i] == "Host" {
			r.Host = header[i+1]
		}
	}
	resp, err := client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var all bytes.Buffer
	if _, err := io.Copy(&all, resp.Body); err != nil {
		t.Fatal(err)
	}
	return answer{resp.StatusCode, resp.Header, all.String()}
}

// pathOf is the path of an address as a user writes it.
func pathOf(a protocol.Address) string {
	return "/addresses/" + url.PathEscape(a.Type.Namespace) + "/" + url.PathEscape(a.Type.Name) + "/" + url.PathEscape(a.ID)
}

func greeterAt(id string) protocol.Address { return protocol.Address{Type: greeter, ID: id} }

// fill gives an application addresses with an input each.
func fill(a *controltest.Application, n int) {
	for i := range n {
		a.Send(greeterAt(fmt.Sprintf("user-%d", i)), "io.statefun.types/string", []byte("\x0a\x03Ada"))
	}
}
