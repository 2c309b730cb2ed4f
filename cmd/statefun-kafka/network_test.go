package main

import (
	"context"
	"encoding/binary"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// inMemory is the network of commands in tests.
var inMemory = cli.Network{Dial: dialInMemory, Listen: memnet.Listen, ClientOptions: virtual.ClientOptions()}

// dialInMemory refuses the address at which commands look for a worker. What listens there belongs to another test.
func dialInMemory(ctx context.Context, network, address string) (net.Conn, error) {
	if address == cli.DefaultAdminAddr {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	return memnet.Dial(ctx, network, address)
}

// serveHTTP answers HTTP requests in memory until the test ends.
func serveHTTP(t *testing.T, h http.Handler) *httptest.Server {
	server := memnet.NewServer(h)
	t.Cleanup(server.Close)
	return server
}

// fetchesTake gives a command a network on which each fetch from a broker takes so long.
func fetchesTake(d time.Duration) setting {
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
	if requestKey(request) != kmsg.Fetch {
		return c.Conn.Write(request)
	}
	request = slices.Clone(request)
	time.AfterFunc(c.delay, func() { _, _ = c.Conn.Write(request) }) // fails if the client has given up
	return len(request), nil
}

// requestKey tells the kind of a request to a broker.
func requestKey(request []byte) kmsg.Key {
	if len(request) <= 6 {
		return -1
	}
	return kmsg.Key(binary.BigEndian.Uint16(request[4:]))
}
