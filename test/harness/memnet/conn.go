package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// Conn is one end of a connection. It keeps all that is not read yet, so a write never waits.
type Conn struct {
	in, out       *stream
	local, remote net.Addr
}

// stream is one direction of a connection.
type stream struct {
	mu      sync.Mutex
	changed sync.Cond   // unlike a wait for a mutex, a wait for it lets the virtual clock move
	alarm   *time.Timer // wakes the reader when something arrives, or at its deadline
	packets []packet

	readBy, writeBy time.Time // deadlines
	ended           bool      // the writer has closed
	closed          time.Time // when the writer learns that the reader has closed; zero: it has not
}

// packet is one write. Without bytes it is the end of the stream.
type packet struct {
	bytes   []byte
	arrives time.Time
}

// Pair gives both ends of a connection.
func Pair() (near, far *Conn) { return pair(addressOf(0)) }

func pair(server net.Addr) (near, far *Conn) {
	up, down, client := newStream(), newStream(), addressOf(0)
	return &Conn{in: down, out: up, local: client, remote: server}, &Conn{in: up, out: down, local: server, remote: client}
}

func newStream() *stream {
	s := &stream{}
	s.changed.L = &s.mu
	s.alarm = time.AfterFunc(time.Hour, func() { s.change(func() {}) })
	s.alarm.Stop()
	return s
}

func (s *stream) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.changed.Broadcast()
}

// send needs the lock.
func (s *stream) send(b []byte) {
	s.packets = append(s.packets, packet{b, time.Now().Add(delay())})
	if len(s.packets) == 1 {
		s.changed.Broadcast()
	}
}

func due(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

func (c *Conn) fault(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// Read is net.Conn's.
func (c *Conn) Read(b []byte) (int, error) {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		now, wake := time.Now(), s.readBy
		switch {
		case !s.closed.IsZero():
			return 0, c.fault("read", net.ErrClosed)
		case due(s.readBy, now):
			return 0, c.fault("read", os.ErrDeadlineExceeded)
		case len(s.packets) == 0:
		case due(s.packets[0].arrives, now):
			return s.take(b)
		case wake.IsZero() || s.packets[0].arrives.Before(wake):
			wake = s.packets[0].arrives
		}
		if !wake.IsZero() {
			s.alarm.Reset(wake.Sub(now))
		}
		s.changed.Wait()
		s.alarm.Stop()
	}
}

func (s *stream) take(b []byte) (int, error) {
	first := &s.packets[0]
	if first.bytes == nil {
		return 0, io.EOF
	}
	n := copy(b, first.bytes)
	if first.bytes = first.bytes[n:]; len(first.bytes) == 0 {
		first.bytes, s.packets = nil, s.packets[1:]
	}
	return n, nil
}

// Write is net.Conn's.
func (c *Conn) Write(b []byte) (int, error) {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	switch now := time.Now(); {
	case s.ended:
		return 0, c.fault("write", net.ErrClosed)
	case due(s.writeBy, now):
		return 0, c.fault("write", os.ErrDeadlineExceeded)
	case due(s.closed, now):
		return 0, c.fault("write", os.NewSyscallError("write", syscall.EPIPE))
	case len(b) > 0:
		s.send(bytes.Clone(b))
	}
	return len(b), nil
}

// CloseWrite is net.TCPConn's.
func (c *Conn) CloseWrite() error {
	c.out.change(func() {
		if !c.out.ended {
			c.out.ended = true
			c.out.send(nil)
		}
	})
	return nil
}

// Close is net.Conn's.
func (c *Conn) Close() error {
	c.in.change(func() {
		if c.in.closed.IsZero() {
			c.in.closed, c.in.packets = time.Now().Add(2*slowest), nil // after the end of the stream, as a reset comes
		}
	})
	return c.CloseWrite()
}

// LocalAddr is net.Conn's.
func (c *Conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr is net.Conn's.
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline is net.Conn's.
func (c *Conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

// SetReadDeadline is net.Conn's.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.in.change(func() { c.in.readBy = t })
	return nil
}

// SetWriteDeadline is net.Conn's.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.writeBy = t
	return nil
}
