package sdks

import (
	"context"
	"io"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// front takes the connections for a program that is started again after each failure, and holds them until it listens. It gives its own port.
//
// A refused connection would count as an attempt, and how many of them a message has left would depend on how fast a process starts.
func front(t *testing.T, port string) string {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { passOn(t.Context(), client, port) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
}

// passOn connects a client with the program as soon as that listens. When either side ends its connection, the other one loses its own.
func passOn(ctx context.Context, client net.Conn, port string) {
	defer client.Close()
	program, err := net.Dial("tcp", "127.0.0.1:"+port)
	for err != nil {
		if !process.Pause(ctx, 5*time.Millisecond) {
			return
		}
		program, err = net.Dial("tcp", "127.0.0.1:"+port)
	}
	defer program.Close()
	ctx, end := context.WithCancel(ctx)
	defer end()
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // the worker reports a connection that breaks
		end()
	}
	go pass(program, client)
	go pass(client, program)
	<-ctx.Done()
}
