package invoker

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// longestRefusal is how long the calls of a target stay plain at most before bundles are tried again.
	longestRefusal = time.Minute
	// refusalsForgotten is when a refusal no longer tells that there are servers of both kinds.
	refusalsForgotten = 10 * time.Minute
)

// bundling knows whether the servers of a target take bundles.
type bundling struct {
	head    []byte // of the requests
	bundles prometheus.Counter
	calls   prometheus.Counter
	taken   atomic.Bool // the server takes bundles

	// changed is told which servers take bundles; nil: nobody is.
	changed func(who takers)

	mu       sync.Mutex
	refusals int       // one soon after the other
	refused  time.Time // the last of them
	until    time.Time // it is no use to try again before
}

// offered notes that a server takes bundles.
func (g *bundling) offered() {
	if g == nil || g.taken.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if now := time.Now(); !now.Before(g.until) {
		g.forget(now)
		g.taken.Store(true)
		g.tell(allTake)
	}
}

// forget makes refusals that are long past count no more.
func (g *bundling) forget(now time.Time) {
	if now.Sub(g.refused) > refusalsForgotten {
		g.refusals = 0
	}
}

// takers are the servers of a function that take bundles.
type takers int

const (
	allTake takers = iota
	noneTakes
	someTake
)

// tell says who takes bundles now. Where that changes again and again, it says so once.
func (g *bundling) tell(who takers) {
	switch {
	case g.changed == nil || g.refusals > 2 || g.refusals == 2 && who == allTake:
		return
	case g.refusals == 2:
		who = someTake
	}
	g.changed(who)
}

// refuse lets the calls that follow be plain until a server offers bundles again. Where that changes quickly, there are servers of
// both kinds behind one address; then they are plain for longer and longer.
func (g *bundling) refuse(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.taken.Swap(false) {
		return // another request has met the same
	}
	g.forget(now)
	g.refused = now
	if g.refusals > 0 {
		g.until = now.Add(backoff.After(g.refusals, time.Second, longestRefusal))
	}
	g.refusals++
	g.tell(noneTakes)
}
