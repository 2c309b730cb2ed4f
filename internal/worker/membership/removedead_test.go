package membership

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/balance"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// host is where a worker's process is, as another worker sees it.
type host struct {
	mu    sync.Mutex
	fault error          // of a new connection; nil: the process answers
	line  *io.PipeWriter // to the watch; nil: there is none
	lines chan struct{}  // has something for each connection
}

func (h *host) connect(ctx context.Context, _, _ string) (io.ReadCloser, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fault != nil {
		return nil, h.fault
	}
	read, write := io.Pipe()
	context.AfterFunc(ctx, func() { write.Close() })
	h.line = write
	h.lines <- struct{}{}
	return read, nil
}

// breaks ends the connection; new ones end with the fault.
func (h *host) breaks(fault error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fault = fault
	h.line.CloseWithError(io.ErrUnexpectedEOF)
}

func (h *host) answers() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fault = nil
}

// watcher is w-1, which watches w-2 on its host.
type watcher struct {
	*host
	sync.WaitGroup
	group    *cluster.Group
	standbys bool
	removed  chan string
	held     chan int // how many workers are watched, each time that it may have changed; nil: nobody asks
}

func (w *watcher) Peers(ctx context.Context) (peers []Peer, err error) {
	members, err := w.group.Members(ctx)
	for _, m := range members {
		peers = append(peers, Peer{m, "http://w-2"})
	}
	return peers, err
}

func (w *watcher) Connect(ctx context.Context, admin, process string) (io.ReadCloser, error) {
	return w.connect(ctx, admin, process)
}

func (w *watcher) Spawn(f func()) { w.Go(f) }

func (w *watcher) HasStandbys() bool { return w.standbys }

func (w *watcher) Watches(workers int) {
	if w.held != nil {
		w.held <- workers
	}
}

func (w *watcher) Left(worker string, _ time.Time, removed bool) {
	if removed {
		w.removed <- worker
	}
}

// scene is a group of one member, w-2, that is watched by w-1.
type scene struct {
	*watcher
	t     *testing.T
	watch *Watch
	joins chan struct{} // has something each time that w-2 has joined
}

func newScene(t *testing.T) *scene {
	settings, admin := startBroker(t, broker.Topic{Name: "mail", Partitions: 1})
	group := &cluster.Group{Cluster: cluster.New(admin), Name: "app", Topic: "mail"}
	self := &watcher{host: &host{lines: make(chan struct{}, 8)}, group: group, standbys: true, removed: make(chan string, 8), held: make(chan int, 64)}
	s := &scene{watcher: self, t: t, joins: make(chan struct{}, 8)}
	log := slog.New(slog.DiscardHandler)
	s.watch = NewWatch(&Worker{Name: "w-1", Group: group, SessionTimeout: time.Second, Log: log, Finisher: transaction.NewFinisher(group.Cluster, settings, "app", log)}, self)
	member, err := settings.Open(kgo.ConsumerGroup("app"), kgo.ConsumeTopics("mail"), kgo.InstanceID("w-2"), kgo.ClientID(cluster.ClientID("w-2", "n2")), kgo.HeartbeatInterval(50*time.Millisecond),
		kgo.Balancers(balance.New(balance.Options{Topic: "mail", Local: func() balance.Local { return balance.Local{Nonce: "n2"} }, Follow: func([]balance.Follow) {}})),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			s.joins <- struct{}{}
			s.watch.Look()
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(member.Close)
	ctx, cancel := context.WithCancel(t.Context())
	self.Go(func() { s.watch.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		self.Wait()
	})
	return s
}

// judged waits until the connection has been there and is given up.
func (s *scene) judged() {
	s.t.Helper()
	for stood := false; ; {
		held := wait.Receive(s.t, "the end of the connection", s.held)
		if stood && held == 0 {
			return
		}
		stood = stood || held == 1
	}
}

func TestAWorkerWhoseHostRefusesConnectionsIsRemoved(t *testing.T) {
	virtual.Test(t, testAWorkerWhoseHostRefusesConnectionsIsRemoved)
}

func testAWorkerWhoseHostRefusesConnectionsIsRemoved(t *testing.T) {
	s := newScene(t)
	wait.Receive(t, "the connection", s.lines)
	s.breaks(syscall.ECONNREFUSED)
	if worker := wait.Receive(t, "the removal", s.removed); worker != "w-2" {
		t.Errorf("%s was removed", worker)
	}
}

func TestAWorkerThatMayLiveStaysInTheGroup(t *testing.T) {
	for name, fault := range map[string]error{"time-out": context.DeadlineExceeded, "another process has its port": errors.New("status 404"), "unreachable": syscall.EHOSTUNREACH} {
		virtual.Subtest(t, name, func(t *testing.T) {
			s := newScene(t)
			wait.Receive(t, "the connection", s.lines)
			s.breaks(fault)
			s.judged()
			if len(s.removed) > 0 {
				t.Error("it was removed")
			}
		})
	}
}

// The connection broke long ago, because the group was slow to tell that the worker is still a member.
func TestNoWorkerIsGoneWithoutALookAtItsHost(t *testing.T) {
	h := &host{lines: make(chan struct{}, 1)}
	w := NewWatch(&Worker{SessionTimeout: 6 * time.Second, Log: slog.New(slog.DiscardHandler)}, &watcher{host: h, standbys: true})
	if line, gone := w.isGone(t.Context(), Peer{}, time.Now().Add(-time.Minute)); gone || line == nil {
		t.Errorf("a worker that takes connections is gone: %v", gone)
	}
	h.fault = syscall.ECONNREFUSED
	if _, gone := w.isGone(t.Context(), Peer{}, time.Now().Add(-time.Minute)); !gone {
		t.Error("a worker whose host refuses connections is not gone")
	}
}

// A worker that was killed cannot be watched either, until the group has noticed.
func TestTheUserHearsOnceOfAWorkerThatCannotBeWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines bytes.Buffer
		h := &host{fault: errors.New("another process answers")}
		w := NewWatch(&Worker{SessionTimeout: 6 * time.Second, Log: slog.New(slog.NewTextHandler(&lines, nil))}, &watcher{host: h, standbys: true})
		for second := range 60 {
			w.watch(t.Context(), Peer{Member: cluster.Member{Name: "w-2", Nonce: "n2"}, Admin: "http://127.0.0.1:8066"})
			if second <= 6 && lines.Len() > 0 {
				t.Fatalf("after %d s the log says:\n%s", second, &lines)
			}
			time.Sleep(time.Second)
		}
		if got := lines.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "level=WARN") || !strings.Contains(got, "worker=w-2 address=http://127.0.0.1:8066") {
			t.Errorf("the log says:\n%s", got)
		}
	})
}

// Without standbys a process that is started again is sooner back than another worker has restored its state.
func TestAProcessHasMoreTimeToStartAgainWithoutStandbys(t *testing.T) {
	for standbys, want := range map[bool]time.Duration{true: 500 * time.Millisecond, false: 3 * time.Second} {
		w := NewWatch(&Worker{SessionTimeout: 6 * time.Second}, &watcher{standbys: standbys})
		if got := w.restart(); got != want {
			t.Errorf("standbys %v: it has %v, want %v", standbys, got, want)
		}
	}
}

func TestAnAddressThatRefusedWhileItsWorkerLivedIsNotBelievedAgain(t *testing.T) {
	virtual.Test(t, testAnAddressThatRefusedWhileItsWorkerLivedIsNotBelievedAgain)
}

func testAnAddressThatRefusedWhileItsWorkerLivedIsNotBelievedAgain(t *testing.T) {
	s := newScene(t)
	wait.Receive(t, "the first join", s.joins)
	wait.Receive(t, "the connection", s.lines)
	s.breaks(syscall.ECONNREFUSED)
	wait.Receive(t, "the removal", s.removed)
	s.judged()
	wait.Receive(t, "the second join", s.joins)
	s.answers()
	wait.Receive(t, "a new connection", s.lines)
	s.breaks(syscall.ECONNREFUSED)
	s.judged()
	if len(s.removed) > 0 {
		t.Error("it was removed again")
	}
}

func TestNeighboursAreTheNextByName(t *testing.T) {
	var peers []Peer
	for _, name := range []string{"k", "c", "a", "b", "e", "d", "f", "g", "h", "i", "j"} {
		peers = append(peers, Peer{Member: cluster.Member{Name: name}})
	}
	for self, want := range map[string]string{"a": "bcdefghi", "d": "efghijka", "k": "abcdefgh"} {
		got := ""
		for _, p := range neighbours(self, peers) {
			got += p.Name
		}
		if got != want {
			t.Errorf("%s watches %s, want %s", self, got, want)
		}
	}
	if got := neighbours("a", peers[2:4]); len(got) != 1 || !slices.ContainsFunc(got, func(p Peer) bool { return p.Name == "b" }) {
		t.Errorf("of two workers a watches %v", got)
	}
}
