package statefun_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

func TestOnlyAHealthCheckNeedsNoToken(t *testing.T) {
	h := handler(t, func(*statefun.Context, statefun.Message) error { return nil })
	h.Tokens = []string{"s3cret"}
	l, err := memnet.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- h.Serve(ctx, l) }()
	for method, want := range map[string]int{"GET": 200, "HEAD": 200, "POST": 401, "PUT": 401} {
		request, _ := http.NewRequestWithContext(ctx, method, "http://"+l.Addr().String()+"/", nil)
		response, err := memnet.HTTPClient().Do(request)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != want {
			t.Errorf("%s gets status %d, want %d", method, response.StatusCode, want)
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// A publicListener is in memory, and claims to listen on all interfaces.
type publicListener struct{ net.Listener }

func (publicListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: 8000} }

func TestBeyondLoopbackFunctionsNeedATokenOrMustBeOpen(t *testing.T) {
	for name, c := range map[string]struct {
		tokens []string
		open   bool
		status int
	}{
		"neither": {nil, false, http.StatusServiceUnavailable},
		"tokens":  {[]string{"s3cret"}, false, http.StatusUnauthorized},
		"open":    {nil, true, http.StatusMethodNotAllowed},
	} {
		h := handler(t, func(*statefun.Context, statefun.Message) error { return nil })
		h.Tokens, h.Open = c.tokens, c.open
		l, err := memnet.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		over, stop := context.WithCancel(t.Context())
		stop()
		if err := h.Serve(over, publicListener{l}); (err != nil) != (name == "neither") {
			t.Errorf("%s: Serve returns %v", name, err)
		}
		answer, at := httptest.NewRecorder(), context.WithValue(t.Context(), http.LocalAddrContextKey, publicListener{}.Addr())
		if h.ServeHTTP(answer, httptest.NewRequestWithContext(at, http.MethodPut, "/", nil)); answer.Code != c.status {
			t.Errorf("%s: in a server of the program, the status is %d, want %d", name, answer.Code, c.status)
		}
	}
}
