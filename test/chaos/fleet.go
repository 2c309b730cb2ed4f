package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	// sessionTimeout is short, so that a run can be: a stall past it takes seconds.
	sessionTimeout = 3 * time.Second
	// restartPause is how long the supervisor waits before it starts a worker that ended by itself.
	restartPause = 500 * time.Millisecond
)

// slot is the place of one worker: its name, its disk and its way to the brokers. Whoever holds mu decides about it.
type slot struct {
	mu      sync.Mutex
	name    string
	folder  string
	proxies brokerProxies
	brokers string // the bootstrap addresses of its next start
	older   bool   // runs the program of --earlier
	worker  *child // nil before the first start and after a wanted end
	size    string // of its disk; empty: as large as it gets
	began   time.Time
	asked   atomic.Pointer[child] // the worker as anybody sees it, who does not hold mu
}

func (s *slot) running() bool { return s.worker != nil && !s.worker.Ended() }

// fleet is the workers of one run, and their supervisor.
type fleet struct {
	run     *run
	kills   atomic.Int64
	program string
	module  string
	slots   []*slot
	stopped chan struct{}
	ended   sync.WaitGroup

	mu       sync.Mutex
	launched []*child
}

func newFleet(r *run, program, module string) *fleet {
	f := &fleet{run: r, program: program, module: module, stopped: make(chan struct{})}
	for i := range mostWorkers {
		name := fmt.Sprintf("w%d", i)
		f.slots = append(f.slots, &slot{
			name: name, folder: filepath.Join(r.dir, "state-"+name), brokers: r.cluster.workerProxies[i].addr(),
			proxies: r.cluster.workerProxies[i], older: r.options.Earlier != "" && i%2 == 1,
		})
	}
	f.ended.Go(f.supervise)
	return f
}

// supervise starts workers again that ended by themselves, which none should: the run has failed by then, but what is
// lost beside it is of interest.
func (f *fleet) supervise() {
	tick := time.NewTicker(restartPause)
	defer tick.Stop()
	for {
		select {
		case <-f.stopped:
			return
		case <-tick.C:
		}
		for _, s := range f.slots {
			if s.mu.TryLock() {
				f.revive(s)
				s.mu.Unlock()
			}
		}
	}
}

func (f *fleet) revive(s *slot) {
	if s.worker == nil || !s.worker.Ended() {
		return
	}
	f.noticeEnd(s)
	f.run.note("%s is started again by the supervisor", s.name)
	f.start(s)
}

// noticeEnd reports a worker that has ended by itself. The supervisor does not see the end of a worker that a fault holds.
func (f *fleet) noticeEnd(s *slot) {
	if w := s.worker; w != nil && w.Ended() && !w.told.Swap(true) {
		f.run.violate("end", "%s ended by itself with code %d; the end of its log %s:\n%s", s.name, w.Code(), w.Log, w.Tail(6))
	}
}

func (f *fleet) close() {
	close(f.stopped)
	f.ended.Wait()
	for _, s := range f.slots {
		s.mu.Lock()
		if s.worker != nil {
			s.worker.kill()
		}
		s.mu.Unlock()
	}
}

// launch starts a worker for a slot on a folder; without a name it takes the one kept there. All workers of a run are of one
// kind: the command cannot run a module with functions in the process, so the two would not agree on their module.
func (f *fleet) launch(s *slot, log, folder, name string, change func(*exec.Cmd)) (*child, error) {
	way, err := newPeerWay()
	if err != nil {
		return nil, err
	}
	program, args := f.program, []string{"run"}
	if f.run.plan.embedded() {
		args = []string{modeProgram, "--dir", f.run.dir, "--appends", appendsOf(log), "--seed", fmt.Sprint(f.run.plan.Seed),
			"--rate", fmt.Sprint(appendShare * float64(f.run.options.Rate)), "--functions", f.run.functions.url(), "--service", f.run.service.name()}
		for _, property := range f.run.plan.properties() {
			args = append(args, "--property", property)
		}
	}
	if s.older {
		program = f.run.options.Earlier
	}
	args = append(args, "--admin-advertise", way.Addr())
	args = append(args, "--admin-addr", way.admin, "--module", f.module, "--brokers", s.brokers, "--application-id", f.run.id, "--state-dir", folder,
		"--log-level", f.run.options.LogLevel)
	if name != "" {
		args = append(args, "--worker-id", name)
	}
	c, err := launch(s.name, log, program, args, change)
	if err != nil {
		way.Close()
		return nil, err
	}
	c.peers = way
	f.mu.Lock()
	defer f.mu.Unlock()
	f.launched = append(f.launched, c)
	go way.follow(c)
	return c, nil
}

// start starts the worker of a slot. The caller holds the slot.
func (f *fleet) start(s *slot) {
	var change func(*exec.Cmd)
	if s.size != "" {
		if err := os.MkdirAll(s.folder, 0o755); err != nil {
			f.run.fail(err)
			return
		}
		change = func(cmd *exec.Cmd) { box(cmd, s.folder, s.size) }
	}
	worker, err := f.launch(s, f.log(s.name), s.folder, s.name, change)
	if err != nil {
		f.run.fail(err)
		return
	}
	s.worker, s.began = worker, time.Now()
	s.asked.Store(worker)
}

// log is the file of one process: one file each, because lines of an earlier one would be taken for its own.
func (f *fleet) log(name string) string {
	return filepath.Join(f.run.dir, fmt.Sprintf("%03d-%s.log", f.run.processes.Add(1), name))
}

// countLines counts the lines in the logs of all workers that hold all the parts.
func (f *fleet) countLines(parts ...string) (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.launched {
		log, err := os.ReadFile(c.Log)
		f.run.check(err)
		for line := range strings.Lines(string(log)) {
			if process.HoldsAll(line, parts) {
				n++
			}
		}
	}
	return n
}

// kill ends the worker of a slot with -9; start has to follow, or retire.
func (f *fleet) kill(s *slot) {
	f.noticeEnd(s)
	if s.running() {
		f.kills.Add(1)
	}
	if s.worker != nil {
		s.worker.kill()
	}
}

// retire leaves the slot without a worker until somebody starts one.
func (f *fleet) retire(s *slot) { s.worker = nil }

// stop asks the worker of a slot to leave and demands the exit code 0.
func (f *fleet) stop(s *slot) {
	f.noticeEnd(s)
	if !s.running() {
		return
	}
	w := s.worker
	w.Await(context.Background(), `"admin":`) // a process that has hardly begun ends by any signal
	began := time.Now()
	w.told.Store(true)
	err := w.Stop()
	if err != nil && !f.run.cluster.disturbed(began.Add(-sessionTimeout)) { // without a broker it may leave things behind
		f.run.violate("stop", "%v", err)
	}
}

// awaitReady waits until the worker of a slot is ready, for as long as it lives.
func (f *fleet) awaitReady(ctx context.Context, s *slot) bool {
	return s.running() && s.worker.AwaitReady(ctx) == nil
}

// take picks a slot with a running worker that no other fault has, and holds it; nil when there is none for a minute.
func (f *fleet) take(ctx context.Context, random *rand.Rand) *slot {
	ctx, cancel := context.WithTimeout(ctx, wait.Patience)
	defer cancel()
	for {
		for _, i := range random.Perm(len(f.slots)) {
			s := f.slots[i]
			if !s.mu.TryLock() {
				continue
			}
			if s.running() {
				return s
			}
			s.mu.Unlock()
		}
		if !process.Pause(ctx, 20*time.Millisecond) {
			return nil
		}
	}
}

// grow starts workers until n run; those under a fault count as running.
func (f *fleet) grow(ctx context.Context, n int) {
	for _, s := range f.slots[:n] {
		if !s.mu.TryLock() {
			continue
		}
		if !s.running() {
			f.start(s)
		}
		s.mu.Unlock()
		process.Pause(ctx, 50*time.Millisecond)
	}
}

// shrink stops workers until at most n are left.
func (f *fleet) shrink(n int) {
	for _, s := range f.slots[n:] {
		s.mu.Lock()
		f.stop(s)
		f.retire(s)
		s.mu.Unlock()
	}
}

// stopAll stops all workers at once, until somebody starts them.
func (f *fleet) stopAll() {
	f.each(func(s *slot) {
		f.stop(s)
		f.retire(s)
	})
}

// each runs do for all slots at once, each held.
func (f *fleet) each(do func(*slot)) {
	var all sync.WaitGroup
	for _, s := range f.slots {
		all.Go(func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			do(s)
		})
	}
	all.Wait()
}
