package main

import (
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
)

// traffic is a listener that counts the bytes of its connections in both directions, and serves
// that count.
type traffic struct {
	net.Listener
	bytes atomic.Int64
}

func (t *traffic) ServeHTTP(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, t.bytes.Load()) }

func (t *traffic) Accept() (net.Conn, error) {
	conn, err := t.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return countedConn{conn, &t.bytes}, nil
}

type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}
