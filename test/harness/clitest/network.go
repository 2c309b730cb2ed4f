package clitest

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// InMemory is the network of commands in tests.
var InMemory = cli.Network{Dial: dialInMemory, Listen: memnet.Listen, ClientOptions: virtual.ClientOptions()}

// dialInMemory refuses the address at which commands look for a worker. What listens there belongs to another test.
func dialInMemory(ctx context.Context, network, address string) (net.Conn, error) {
	if address == cli.DefaultAdminAddr {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	return memnet.Dial(ctx, network, address)
}

// ServeHTTP answers HTTP requests in memory until the test ends.
func ServeHTTP(t *testing.T, h http.Handler) *httptest.Server {
	server := memnet.NewServer(h)
	t.Cleanup(server.Close)
	return server
}

// FetchesTake gives a command a network on which each fetch from a broker takes so long.
func FetchesTake(d time.Duration) Setting {
	return func(p *cli.Program) {
		p.Network.ClientOptions = virtual.ClientOptions(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := memnet.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return slowFetches{conn, d}, nil
		}))
	}
}

type slowFetches struct {
	net.Conn
	delay time.Duration
}

// Write delays a fetch. No request overtakes it, because the client has a connection for fetches alone, and makes one at a time.
func (c slowFetches) Write(request []byte) (int, error) {
	if RequestKey(request) != kmsg.Fetch {
		return c.Conn.Write(request)
	}
	request = slices.Clone(request)
	time.AfterFunc(c.delay, func() { _, _ = c.Conn.Write(request) }) // fails if the client has given up
	return len(request), nil
}

// RequestKey tells the kind of a request to a broker.
func RequestKey(request []byte) kmsg.Key {
	if len(request) <= 6 {
		return -1
	}
	return kmsg.Key(binary.BigEndian.Uint16(request[4:]))
}

// Get returns the status and the body of a page on the network in memory.
func Get(t *testing.T, url string, authorization ...string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(context.Background(), http.MethodGet, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	request.Header["Authorization"] = authorization
	resp, err := memnet.HTTPClient().Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// ClosedPort is an address that stays without a server until the test ends: the port is taken, and nobody listens.
func ClosedPort(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", bound.(*unix.SockaddrInet4).Port)
}
