package sf_test

import (
	"net"
	"net/http"
	"net/http/httptrace"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/sf"
)

// A sharedConnection is a transport that uses one silent connection until that is closed, as HTTP/2 does.
type sharedConnection struct {
	net.Conn
	isClosed bool
	later    script
}

func (s *sharedConnection) Close() error {
	s.isClosed = true
	return nil
}

func (s *sharedConnection) RoundTrip(r *http.Request) (*http.Response, error) {
	if s.isClosed {
		return s.later.RoundTrip(r)
	}
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{Conn: s, Reused: true})
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestAClientLeavesASilentConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport := &sharedConnection{later: script{steps: []step{paid}}}
		c := sf.Client[Item, Result]{URL: "https://127.0.0.1:1/", Function: "shop/order", HTTP: &http.Client{Transport: transport}}
		result, err := c.Call(t.Context(), "a", Item{"tea", 5})
		equal(t, []any{result, err}, []any{Result{"paid"}, nil})
	})
}
