package dial

import (
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// lookups are the requests that a healthy broker answers at once, and that change no data.
var lookups = []kmsg.Key{
	kmsg.ListOffsets, kmsg.Metadata, kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.FindCoordinator, kmsg.DescribeConfigs,
	kmsg.DescribeCluster, kmsg.DescribeProducers, kmsg.ListTransactions, kmsg.ListGroups, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry,
}

// coordinatorReads change no data either, so they are given up as lookups are. But a healthy
// coordinator may take its time for them, so they do not count for the latency of its broker.
var coordinatorReads = []kmsg.Key{kmsg.OffsetFetch, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.DescribeTransactions}

// mostQueued bounds the lookups on the connection of a slow broker. A broker answers in order, also
// the requests whose callers have given up, so without a bound its answers would come ever later.
// Further requests wait in the client, which drops them when their callers give up.
const mostQueued = 2

// sizeBytes is the length of the size with which each request and each response begins.
const sizeBytes = 4

// conn is a connection that closes itself if its broker is silent, and all its requests may be given up.
// It relies on the client writing each request with one call, and getting a response to each.
type conn struct {
	net.Conn
	dialer *dialer
	broker *broker

	// Only Read uses these four.
	size    []byte // the bytes of the next response's size that have arrived
	left    int    // the bytes of the current response that have not
	inLogin bool   // the current response is to a log-in
	login   []byte // the beginning of that response

	mu      sync.Mutex
	changed sync.Cond   // a response has arrived, or the connection is closed
	pending []request   // the requests without a response, the oldest first
	since   time.Time   // since when the oldest of them is first in line
	overdue *time.Timer // runs while that request may be given up
	dialed  time.Time   // when the dial began; zero after the first response
	closed  error       // why the connection is closed
}

type request struct {
	isLookup  bool
	isLogin   bool
	mayGiveUp bool
	sent      time.Time
}

func newConn(inner net.Conn, d *dialer, to *broker, dialed time.Time) *conn {
	c := &conn{Conn: inner, dialer: d, broker: to, dialed: dialed}
	c.changed.L = &c.mu
	c.overdue = time.AfterFunc(time.Hour, c.giveUpIfSilent)
	c.overdue.Stop()
	return c
}

// Write sends one request.
func (c *conn) Write(frame []byte) (int, error) {
	key := kmsg.Key(-1)
	if len(frame) >= sizeBytes+2 {
		key = kmsg.Key(binary.BigEndian.Uint16(frame[sizeBytes:]))
	}
	isLookup := slices.Contains(lookups, key)
	c.mu.Lock()
	for isLookup && len(c.pending) >= mostQueued && c.awaitsOnlyLookups() && time.Since(c.pending[0].sent) > leastPatience {
		c.changed.Wait()
	}
	c.pending = append(c.pending, request{
		isLookup: isLookup, isLogin: key == kmsg.SASLAuthenticate, mayGiveUp: isLookup || slices.Contains(coordinatorReads, key), sent: time.Now(),
	})
	if len(c.pending) == 1 {
		c.watchFirst()
	}
	c.mu.Unlock()
	n, err := c.Conn.Write(frame)
	return n, c.explain(err)
}

// Read passes responses on, and notes where each of them begins.
func (c *conn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	for read := buffer[:n]; len(read) > 0; {
		if skipped := min(c.left, len(read)); skipped > 0 {
			if err := c.closeIfLimited(read[:skipped]); err != nil {
				return 0, err
			}
			c.left, read = c.left-skipped, read[skipped:]
			continue
		}
		c.size, read = append(c.size, read[0]), read[1:]
		if len(c.size) == sizeBytes {
			c.left, c.size = int(binary.BigEndian.Uint32(c.size)), c.size[:0]
			c.answered()
		}
	}
	return n, c.explain(err)
}

func (c *conn) answered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pending) == 0 {
		return
	}
	if !c.dialed.IsZero() {
		c.broker.noteConnection(time.Since(c.dialed))
		c.dialed = time.Time{}
	}
	c.inLogin, c.login = c.pending[0].isLogin, nil
	if c.pending[0].isLookup {
		c.broker.noteAnswer(time.Since(c.since))
	}
	c.pending = slices.Delete(c.pending, 0, 1)
	c.watchFirst()
	c.changed.Broadcast()
}

func (c *conn) watchFirst() {
	c.since = time.Now()
	if c.closed == nil && len(c.pending) > 0 && c.pending[0].mayGiveUp {
		c.overdue.Reset(c.broker.patience())
	} else {
		c.overdue.Stop()
	}
}

func (c *conn) awaitsOnlyLookups() bool {
	return c.closed == nil && len(c.pending) > 0 && !slices.ContainsFunc(c.pending, func(r request) bool { return !r.isLookup })
}

func (c *conn) giveUpIfSilent() {
	suspected := time.Now()
	if !c.broker.provesSilent(c.dialer) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	mustWait := slices.ContainsFunc(c.pending, func(r request) bool { return !r.mayGiveUp })
	if len(c.pending) > 0 && !mustWait && c.since.Before(suspected) {
		_ = c.close(silentError("read", c.broker.address)) // the client learns of it from Read
	}
}

// explain replaces the error of a connection that was closed here by the reason.
func (c *conn) explain(err error) error {
	if err == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed != nil {
		return c.closed
	}
	return err
}

// Close also ends a Write that waits for its turn.
func (c *conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.close(net.ErrClosed)
}

func (c *conn) close(why error) error {
	if c.closed != nil {
		return net.ErrClosed
	}
	c.closed = why
	c.overdue.Stop()
	c.changed.Broadcast()
	return c.Conn.Close()
}
