package proxy

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// echo is a server that answers every byte with itself.
func echo(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { io.Copy(conn, conn); conn.Close() }()
		}
	}()
	return listener.Addr().String()
}

func start(t *testing.T) *Proxy {
	t.Helper()
	p, err := Listen(echo(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func dial(t *testing.T, p *Proxy) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", p.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// ask sends a byte and waits for it to come back, at most for the limit.
func ask(conn net.Conn, limit time.Duration) error {
	if _, err := conn.Write([]byte{1}); err != nil {
		return err
	}
	_ = conn.SetReadDeadline(time.Now().Add(limit))
	_, err := io.ReadFull(conn, make([]byte, 1))
	return err
}

// soon is how long a test watches for a byte that must not come.
const soon = 50 * time.Millisecond

func TestAWorkingNetworkPassesBytes(t *testing.T) {
	if err := ask(dial(t, start(t)), wait.Patience); err != nil {
		t.Fatal(err)
	}
}

func TestRefusingBreaksOpenConnectionsAndNewOnes(t *testing.T) {
	p := start(t)
	open := dial(t, p)
	if err := ask(open, wait.Patience); err != nil {
		t.Fatal(err)
	}
	p.Set(Refusing)
	for name, conn := range map[string]net.Conn{"open": open, "new": dial(t, p)} {
		if err := ask(conn, wait.Patience); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the %s connection: %v", name, err)
		}
	}
	p.Set(Working)
	if err := ask(dial(t, p), wait.Patience); err != nil {
		t.Errorf("once the network works again: %v", err)
	}
}

func TestVanishedBytesArriveOnceTheNetworkWorks(t *testing.T) {
	p := start(t)
	open := dial(t, p)
	if err := ask(open, wait.Patience); err != nil {
		t.Fatal(err)
	}
	p.Set(Vanishing)
	conns := map[string]net.Conn{"open": open, "new": dial(t, p)}
	for name, conn := range conns {
		if err := ask(conn, soon); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the %s connection: %v", name, err)
		}
	}
	p.Set(Working)
	for name, conn := range conns {
		_ = conn.SetReadDeadline(time.Now().Add(wait.Patience))
		if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
			t.Errorf("the %s connection after it: %v", name, err)
		}
	}
}

func TestBreakEndsWhatIsOpenOnly(t *testing.T) {
	p := start(t)
	open := dial(t, p)
	if err := ask(open, wait.Patience); err != nil {
		t.Fatal(err)
	}
	p.Break()
	if err := ask(open, wait.Patience); err == nil {
		t.Error("the connection is still open")
	}
	if err := ask(dial(t, p), wait.Patience); err != nil {
		t.Error(err)
	}
}

func TestCloseEndsWhatWaits(t *testing.T) {
	p, err := Listen(echo(t))
	if err != nil {
		t.Fatal(err)
	}
	p.Set(Vanishing)
	conn := dial(t, p)
	_, _ = conn.Write([]byte{1})
	p.Close()
	_ = conn.SetReadDeadline(time.Now().Add(wait.Patience))
	if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read: %v", err)
	}
}

func TestAServerThatIsGoneResetsTheConnection(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener.Close()
	p, err := Listen(listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	conn, err := net.Dial("tcp", p.Addr())
	if err == nil { // the reset may come before
		t.Cleanup(func() { conn.Close() })
		err = ask(conn, wait.Patience)
	}
	if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		t.Errorf("a connection to a server that is gone: %v", err)
	}
}

// A server that sends by itself shows on which way bytes wait.
func TestBytesWaitOnOneWayOnly(t *testing.T) {
	for name, test := range map[string]struct {
		network        Network
		server, client bool // gets bytes
	}{"unheard": {Unheard, false, true}, "unanswered": {Unanswered, true, false}} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { listener.Close() })
			p, err := Listen(listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(p.Close)
			client := dial(t, p)
			server, err := listener.Accept()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { server.Close() })
			p.Set(test.network)
			for _, way := range []struct {
				from, to net.Conn
				passes   bool
			}{{client, server, test.server}, {server, client, test.client}} {
				if _, err := way.from.Write([]byte{1}); err != nil {
					t.Fatal(err)
				}
				limit := soon
				if way.passes {
					limit = wait.Patience
				}
				_ = way.to.SetReadDeadline(time.Now().Add(limit))
				if _, err := io.ReadFull(way.to, make([]byte, 1)); (err == nil) != way.passes {
					t.Errorf("a byte on a way that passes %v: %v", way.passes, err)
				}
			}
			p.Set(Working)
			for _, conn := range []net.Conn{client, server} {
				if (conn == client) == test.client {
					continue
				}
				_ = conn.SetReadDeadline(time.Now().Add(wait.Patience))
				if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
					t.Errorf("the byte that waited: %v", err)
				}
			}
		})
	}
}

func asHost(t *testing.T, target string) *Proxy {
	t.Helper()
	port, err := realkafka.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	p, err := ListenAsHost(fmt.Sprintf("127.0.0.1:%d", port), target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func TestAcceptWaitsUntilACopyOfTheOldListenerIsClosed(t *testing.T) {
	p := asHost(t, echo(t))
	inherited, err := p.listener.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	p.Refuse()
	time.AfterFunc(10*time.Millisecond, func() { inherited.Close() })
	if err := p.Accept(); err != nil {
		t.Error(err)
	}
}

func TestARefusalIsTheSystems(t *testing.T) {
	p := asHost(t, echo(t))
	open := dial(t, p)
	if err := ask(open, wait.Patience); err != nil {
		t.Fatal(err)
	}
	p.Refuse()
	if err := ask(open, wait.Patience); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the open connection: %v", err)
	}
	if _, err := net.Dial("tcp", p.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection: %v", err)
	}
	if err := p.Accept(); err != nil {
		t.Fatal(err)
	}
	if err := ask(dial(t, p), wait.Patience); err != nil {
		t.Errorf("a connection after it: %v", err)
	}
}

// Who finds his connection broken connects again at once, and must be refused.
func TestAProxyAsHostRefusesOnceItsProcessIsGone(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := asHost(t, listener.Addr().String())
	client := dial(t, p)
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	listener.Close()
	server.Close()
	_ = client.SetReadDeadline(time.Now().Add(wait.Patience))
	if _, err := client.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the open connection: %v", err)
	}
	if _, err := net.Dial("tcp", p.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection: %v", err)
	}
}
