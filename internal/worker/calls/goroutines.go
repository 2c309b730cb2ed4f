package calls

import "sync"

// goroutines runs jobs on goroutines that it uses again, because on a new goroutine each job would first grow the stack, which costs more than
// a small function does. A job goes to an idle goroutine, or else to a new one, so no job waits behind a slow function.
type goroutines struct {
	group sync.WaitGroup

	mu    sync.Mutex
	idle  []chan func() // the last one has the warmest stack
	ended bool
}

// maxIdleGoroutines bounds the goroutines that wait for a job. Each keeps a stack of some 8 KiB.
const maxIdleGoroutines = 256

// run starts a job. Once wait was called, it may be used only while another job runs.
func (g *goroutines) run(job func()) {
	g.mu.Lock()
	n := len(g.idle)
	if n == 0 {
		g.mu.Unlock()
		g.group.Go(func() { g.serve(job) })
		return
	}
	next := g.idle[n-1]
	g.idle = g.idle[:n-1]
	g.mu.Unlock()
	next <- job
}

// serve runs a job, and then further ones until there are enough idle goroutines.
func (g *goroutines) serve(job func()) {
	next := make(chan func(), 1)
	for ; job != nil; job = <-next {
		job()
		if !g.rest(next) {
			return
		}
	}
}

// rest adds a goroutine to the idle ones, and returns false if it is not needed.
func (g *goroutines) rest(next chan func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ended || len(g.idle) == maxIdleGoroutines {
		return false
	}
	g.idle = append(g.idle, next)
	return true
}

// wait returns when all jobs and goroutines have ended.
func (g *goroutines) wait() {
	g.mu.Lock()
	for _, next := range g.idle {
		close(next)
	}
	g.idle, g.ended = nil, true
	g.mu.Unlock()
	g.group.Wait()
}
