package worker

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// noProxy is the outage of a server that workers call directly. Any other outage is a proxy's status.
const noProxy = -1

// mortalServer is a server of functions that can be down.
type mortalServer struct {
	url    string
	outage atomic.Int64 // 0: the server is up
}

func newMortalServer(t *testing.T, functions http.Handler) *mortalServer {
	s := &mortalServer{}
	server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch outage := s.outage.Load(); outage {
		case 0:
			functions.ServeHTTP(w, r)
		case noProxy: // The connection is from before the outage.
			panic(http.ErrAbortHandler)
		default:
			http.Error(w, "no server", int(outage))
		}
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// connect lets a worker call the server.
func (s *mortalServer) connect(c *Config) {
	c.Functions = nil
	c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if s.outage.Load() == noProxy && strings.HasSuffix(s.url, "/"+address) {
			return nil, syscall.ECONNREFUSED
		}
		return memnet.Dial(ctx, network, address)
	}
}
