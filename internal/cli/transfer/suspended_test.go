package transfer_test

import (
	"bytes"
	"context"
	"net"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// suspension stops a program, as SIGSTOP does, directly after its last look at its place in the group: its connections send nothing more
// until it wakes up.
type suspension struct {
	holds   []kmsg.Key // requests that do not get out before it either
	begun   chan struct{}
	once    sync.Once
	wake    chan struct{}
	sending sync.Mutex
}

// dial is kgo's dialer.
func (s *suspension) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := memnet.Dial(ctx, network, address)
	return &suspendable{c, s}, err
}

type suspendable struct {
	net.Conn
	s *suspension
}

// clientIDAt is where a request has the client's id: behind its own length, key, version, number, and the length of the id.
const clientIDAt = 4 + 2 + 2 + 4 + 2

// Write sends a request, or waits. The look is the heartbeat of a client that is no member.
func (c *suspendable) Write(request []byte) (int, error) {
	key := clitest.RequestKey(request)
	if slices.Contains(c.s.holds, key) {
		<-c.s.wake
	}
	c.s.sending.Lock()
	select {
	case <-c.s.begun:
		c.s.sending.Unlock()
		<-c.s.wake
	default:
		defer c.s.sending.Unlock()
		if key == kmsg.Heartbeat && !bytes.HasPrefix(request[clientIDAt:], []byte("statefun-kafka-rescale")) {
			defer c.s.once.Do(func() { close(c.s.begun) })
		}
	}
	return c.Conn.Write(request)
}

// An import is suspended just before its commit for so long that the group gives it up, and a worker starts. What the import still
// commits when it wakes up would be in the changelog, but not in the worker: the next owner would find other states than this one had.
func TestAnImportThatWakesUpBesideAWorkerChangesNothing(t *testing.T) {
	t.Parallel()
	for name, holds := range map[string][]kmsg.Key{"its states are written": nil, "its states are not written yet": {kmsg.Produce}} {
		virtual.Subtest(t, name, func(t *testing.T) {
			f := newFlock(t)
			stop := f.start(4)
			f.send("ada", "send x")
			f.await(func(string) bool { return true })
			stop()
			states, err := os.Open(writeStates(t, 40, "ada"))
			if err != nil {
				t.Fatal(err)
			}
			defer states.Close()
			s := &suspension{holds: holds, begun: make(chan struct{}), wake: make(chan struct{})}
			c, ended := f.config(4), make(chan error, 1)
			go func() {
				_, err := statefile.Import(t.Context(), statefile.Config{
					Module: f.inProcess(4), Reading: c.Reading.With(kgo.Dialer(s.dial)), Producing: c.Producing.With(kgo.Dialer(s.dial)), WorkDir: t.TempDir(),
				}, states, false)
				ended <- err
			}()
			select {
			case <-s.begun:
			case err := <-ended:
				t.Fatalf("the import ended with %v", err)
			}
			stop = f.start(4)
			f.send("ada", "send x")
			f.await(func(string) bool { return true })
			close(s.wake)
			if err := <-ended; err == nil {
				t.Error("the import says that it is done")
			}
			stop()
			f.disks = t.TempDir() // the next worker has what is in the changelog
			stop = f.start(4)
			f.send("ada", "send x")
			f.await(func(string) bool { return true })
			stop()
			f.check()
		})
	}
}
