package memnet

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// Silent is the delay of a server that accepts connections, and never gets what is written to them.
const Silent time.Duration = -1

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Lag makes the server at one address slow. The writes of a connection are delayed one after the
// other, as a Kafka broker handles one request of a connection at a time.
type Lag struct {
	Address string
	delay   atomic.Int64
}

// Set changes the delay of all writes from now on.
func (l *Lag) Set(delay time.Duration) { l.delay.Store(int64(delay)) }

// Dial adds the lag to a network.
func (l *Lag) Dial(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil || address != l.Address {
			return conn, err
		}
		open, cancel := context.WithCancel(context.Background())
		c := &laggingConn{Conn: conn, writes: make(chan []byte, 1<<10), cancel: cancel}
		go c.forward(open, l)
		return c, nil
	}
}

type laggingConn struct {
	net.Conn
	writes chan []byte
	cancel context.CancelFunc
}

// Write queues the bytes.
func (c *laggingConn) Write(b []byte) (int, error) {
	c.writes <- slices.Clone(b)
	return len(b), nil
}

// Close drops the bytes that are queued.
func (c *laggingConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

func (c *laggingConn) forward(open context.Context, l *Lag) {
	for {
		var b []byte
		select {
		case <-open.Done():
			return
		case b = <-c.writes:
		}
		delay := time.Duration(l.delay.Load())
		if delay == Silent {
			return
		}
		select {
		case <-open.Done():
			return
		case <-time.After(delay):
			_, _ = c.Conn.Write(b) // the reader notices a broken connection
		}
	}
}
