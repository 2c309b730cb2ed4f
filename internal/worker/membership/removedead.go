package membership

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

const (
	// watched is how many other workers each one watches at most. In a large application each is watched by so many, which
	// may die together before the session time-out has to find the next one.
	watched = 8

	// restartTime is how long a process that is gone may take at most to be back at its address. One that a supervisor starts
	// again at once keeps its partitions, and nobody has to take them over.
	restartTime = 500 * time.Millisecond
	// restartPart is which part of the session time-out it may be.
	restartPart = 12
	// restartAlone and restartAlonePart are the same where no other worker has a copy of the state.
	restartAlone     = 3 * time.Second
	restartAlonePart = 2
	// dialAgain is the pause between two looks whether it is back.
	dialAgain = 50 * time.Millisecond

	// lookLate bounds the pause before the group is asked again for workers that could not be reached yet. It begins with that for
	// a restart: a new worker tells its address with its first commit.
	lookLate = 30 * time.Second

	// doubtTime is how long a worker's address is not believed after it has refused connections while the worker lived. It
	// doubles each time.
	doubtTime = time.Minute
	mostDoubt = 24 * time.Hour
)

// Peer is another worker of the application.
type Peer struct {
	cluster.Member
	Admin string // its admin address, empty while it is not known
}

// A Watcher is the worker that watches others. Any goroutine may use it.
type Watcher interface {
	// Peers lists all workers of the group.
	Peers(ctx context.Context) ([]Peer, error)
	// Connect returns a stream that ends with the process that has the number and serves the address.
	Connect(ctx context.Context, admin, process string) (io.ReadCloser, error)
	// Spawn runs f on a goroutine that the worker waits for.
	Spawn(f func())
	// HasStandbys reports whether others have copies of a worker's state. Without them a take-over can take much longer than a restart
	// of the process, which then gets more time.
	HasStandbys() bool
	// Watches is told how many workers are watched.
	Watches(workers int)
	// Left is told of a worker that is no member of the group any more, and when its connection ended; removed is true if this
	// worker has taken it out. The group may not have distributed its partitions yet.
	Left(worker string, ended time.Time, removed bool)
}

// Watch notices when another worker's process is gone, and takes it out of the group. Otherwise the group would keep its
// partitions for it until the session time-out.
//
// It holds a connection to each of its neighbours. A process is gone when its connection has ended and its host refuses
// new ones. Nothing else is a proof: the host may be cut off and the process alive. Should a refusal be wrong, because
// something stands between the two, then the worker is fenced like any that has stalled for too long, and joins again.
//
// A shorter session time-out is no alternative: it would take partitions away from workers that only pause.
type Watch struct {
	*Worker
	watcher Watcher

	changed chan struct{} // has something when the group may have changed

	mu     sync.Mutex
	lines  map[string]bool // by the number of the process; true: the connection stands
	missed map[string]miss // by the same
	trials map[string]trial
}

// miss is a row of attempts that led to no connection.
type miss struct {
	since time.Time
	told  bool // the user knows
}

// trial is what the refusals of one worker's address have led to.
type trial struct {
	process string    // that was taken for gone last
	at      time.Time // when
	wrong   int       // how often it lived
	until   time.Time // refusals are not believed
}

// NewWatch returns a watch that has not begun.
func NewWatch(self *Worker, watcher Watcher) *Watch {
	return &Watch{
		Worker: self, watcher: watcher, changed: make(chan struct{}, 1), lines: map[string]bool{}, missed: map[string]miss{}, trials: map[string]trial{},
	}
}

// Look makes the watch look soon who is in the group.
func (w *Watch) Look() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// Run watches until ctx is done.
func (w *Watch) Run(ctx context.Context) {
	soon := w.patience()
	for pause := soon; ; pause = backoff.Next(pause, soon, lookLate) {
		select {
		case <-time.After(pause):
		case <-w.changed:
			pause = 0
			backoff.Sleep(ctx, soon) // a group that has just changed does not tell everything
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
		if w.look(ctx) {
			pause = lookLate
		}
	}
}

// look connects to neighbours that are not watched yet, and reports whether all of them are.
func (w *Watch) look(ctx context.Context) (all bool) {
	peers, err := w.watcher.Peers(ctx)
	if err != nil {
		return false
	}
	all = true
	for _, p := range neighbours(w.Name, peers) {
		switch held, known := w.line(p.Nonce); {
		case p.Nonce == "" || p.Admin == "":
			all = false
		case !known:
			all = false
			w.set(p.Nonce, false)
			w.watcher.Spawn(func() { w.watch(ctx, p) })
		case !held:
			all = false
		}
	}
	return all
}

// patience is how long a process may take to start again if others can take its partitions over at once.
func (w *Watch) patience() time.Duration { return min(restartTime, w.SessionTimeout/restartPart) }

// restart is how long a process may take to start again.
func (w *Watch) restart() time.Duration {
	if w.watcher.HasStandbys() {
		return w.patience()
	}
	return min(restartAlone, w.SessionTimeout/restartAlonePart)
}

// neighbours are those that follow a worker in the order of names, where the first one follows the last.
func neighbours(name string, peers []Peer) []Peer {
	others := slices.DeleteFunc(slices.Clone(peers), func(p Peer) bool { return p.Name == name })
	slices.SortFunc(others, func(a, b Peer) int {
		if before := a.Name < name; before != (b.Name < name) {
			if before {
				return 1
			}
			return -1
		}
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return others[:min(len(others), watched)]
}

func (w *Watch) line(process string) (held, known bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	held, known = w.lines[process]
	return held, known
}

func (w *Watch) set(process string, held bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines[process] = held
	w.tell()
}

func (w *Watch) forget(process string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.lines, process)
	w.tell()
}

// miss notes what came of an attempt to connect. It reports whether the user is to hear that the process cannot be watched: once, and
// after the session time-out, when one that was killed is no member any more.
func (w *Watch) miss(process string, err error) (tell bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		delete(w.missed, process)
		return false
	}
	m, is := w.missed[process]
	if !is {
		maps.DeleteFunc(w.missed, func(_ string, old miss) bool { return time.Since(old.since) > mostDoubt }) // of processes that are gone
		m.since = time.Now()
	}
	tell = !m.told && time.Since(m.since) > 2*w.SessionTimeout
	m.told = m.told || tell
	w.missed[process] = m
	return tell
}

func (w *Watch) tell() {
	held := 0
	for _, is := range w.lines {
		if is {
			held++
		}
	}
	w.watcher.Watches(held)
}

// watch holds a connection to a worker for as long as it can be had.
func (w *Watch) watch(ctx context.Context, p Peer) {
	defer w.forget(p.Nonce)
	line, err := w.watcher.Connect(ctx, p.Admin, p.Nonce)
	if w.miss(p.Nonce, err) {
		w.Log.Warn("another worker cannot be watched: if its process dies, its partitions wait for the session time-out; check its --admin-addr and --admin-advertise",
			"worker", p.Name, "address", p.Admin, "error", err)
	}
	if err != nil {
		w.Log.Debug("could not connect to another worker", "worker", p.Name, "error", err)
		return
	}
	for line != nil {
		w.set(p.Nonce, true)
		w.lives(p)
		_, _ = io.Copy(io.Discard, line) // how it ends says nothing: the kernel ends it in the same way for a process that is killed
		line.Close()
		ended := time.Now()
		if ctx.Err() != nil {
			return
		}
		if m, err := w.member(ctx, p); err == nil && m == nil { // it was told to stop
			w.watcher.Left(p.Name, ended, false)
			break
		}
		var gone bool
		line, gone = w.isGone(ctx, p, ended)
		if gone {
			w.remove(ctx, p, ended)
		}
	}
	w.Look()
}

// member is what the group has of a process, nil: it is no member.
func (w *Watch) member(ctx context.Context, p Peer) (*cluster.Member, error) {
	members, err := w.Group.Members(ctx)
	at := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Name == p.Name && (m.ID == p.ID || m.Nonce == p.Nonce) })
	if err != nil || at < 0 {
		return nil, err
	}
	return &members[at], nil
}

// isGone looks for as long as a restart takes whether the host refuses connections to the process, and at least once: that time may
// be over already if the group was slow to answer. It returns a new connection to a process that lives.
func (w *Watch) isGone(ctx context.Context, p Peer, ended time.Time) (line io.ReadCloser, gone bool) {
	for looked := false; !looked || time.Since(ended) < w.restart(); looked = true {
		if !backoff.Sleep(ctx, dialAgain) {
			return nil, false
		}
		line, err := w.watcher.Connect(ctx, p.Admin, p.Nonce)
		if err == nil {
			return line, false
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			w.Log.Debug("the connection to another worker has ended; it may still be alive", "worker", p.Name, "error", err)
			return nil, false
		}
	}
	return nil, true
}

// remove takes a worker out of the group whose process is gone. All who watch it do so; one of them is the first.
func (w *Watch) remove(ctx context.Context, p Peer, ended time.Time) {
	if until := w.takeForGone(p); !until.IsZero() {
		w.Log.Warn("the address of another worker refuses connections, as it did before while that worker was alive: the session time-out decides",
			"worker", p.Name, "not_believed_until", until)
		return
	}
	removed := false
	m, err := w.member(ctx, p)
	if m != nil {
		removed, err = w.Group.Remove(ctx, *m, "its process is gone, says worker "+w.Name)
	}
	if err != nil {
		if ctx.Err() == nil {
			w.Log.Warn("could not remove a worker whose process is gone: its partitions wait for the session time-out", "worker", p.Name, "error", err)
		}
		return
	}
	w.watcher.Left(p.Name, ended, removed)
	if !removed {
		return
	}
	w.Log.Warn("removed a worker from the group: its process is gone", "worker", p.Name, "admin", p.Admin)
	if err := w.fence(ctx, p.Name); err != nil { // whoever takes its partitions over does so too, and readers would wait until then
		w.Log.Warn("could not abort the transactions of a worker whose process is gone", "worker", p.Name, "error", err)
	}
}

// takeForGone notes that a process is taken for gone. It returns until when that is not to be believed.
func (w *Watch) takeForGone(p Peer) (until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.trials[p.Name]
	if time.Now().Before(t.until) {
		return t.until
	}
	t.process, t.at = p.Nonce, time.Now()
	maps.DeleteFunc(w.trials, func(_ string, old trial) bool { return old.wrong == 0 && time.Since(old.at) > mostDoubt })
	w.trials[p.Name] = t
	return time.Time{}
}

// lives notes that a process answers, and doubts its address if the process was taken for gone before.
func (w *Watch) lives(p Peer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, tried := w.trials[p.Name]
	if !tried || t.process != p.Nonce {
		return
	}
	doubt := backoff.After(t.wrong+1, doubtTime, mostDoubt)
	t.process, t.wrong, t.until = "", t.wrong+1, time.Now().Add(doubt)
	w.trials[p.Name] = t
	w.Log.Warn("worker is alive, but its admin address refuses connections: check for a firewall or proxy",
		"worker", p.Name, "admin", p.Admin, "not_believed_for", doubt)
}
