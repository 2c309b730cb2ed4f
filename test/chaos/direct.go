package main

import (
	"context"
	"net"
	"os"
	"sync"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
)

// directDialer connects the suite's own clients to the brokers. It keeps them from brokers that are frozen or stale, so that a fault neither
// waits for such a broker nor acts on its word, and the load goes to the true leaders.
type directDialer struct {
	avoided sync.Map // by address
}

func (d *directDialer) avoids(addr string) bool {
	_, is := d.avoided.Load(addr)
	return is
}

// option makes a client use the dialer.
func (d *directDialer) option() kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if d.avoids(addr) {
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
		}
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return directConn{Conn: conn, dialer: d, addr: addr}, nil
	})
}

// directConn breaks at the next request when its broker is avoided.
type directConn struct {
	net.Conn
	dialer *directDialer
	addr   string
}

func (c directConn) Write(p []byte) (int, error) {
	if c.dialer.avoids(c.addr) {
		_ = c.Close()
	}
	return c.Conn.Write(p)
}

// avoid keeps the suite's clients from a broker until end is called. The caller holds away.
func (c *cluster) avoid(id int32) (end func()) {
	addr := c.brokers.Broker(id).Addr()
	c.dialer.avoided.Store(addr, true)
	return func() { c.dialer.avoided.Delete(addr) }
}
