package calls

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// warnAtShare is the share of its limit from which a state is reported.
	warnAtShare = 0.8
	// warnFor ends the report of a state that is not written here any more. It may have expired, or be another worker's.
	warnFor = time.Hour
	// mostWatched bounds the states that are remembered.
	mostWatched = 100
)

// largeStates has the states that were near their limit when they were written last. Any goroutine may use it.
type largeStates struct {
	any atomic.Bool // spares usual answers the lock

	mu  sync.Mutex
	all map[stateOf]largeState
}

type stateOf struct {
	address protocol.Address
	name    string
}

type largeState struct {
	bytes   int
	share   float64
	written time.Time
}

// watchStates notes which states of an answer are near their limit, and which are not any more.
func (c *Calls) watchStates(a *Call) {
	near := int(warnAtShare * float64(c.Sizes.RecordBytes()))
	for i := range a.Effects.Mutations {
		p, share := a.statePayload(i), 0.0
		if len(p.bytes)+p.overhead >= near && a.Effects.Changes[i] == nil {
			share = c.Sizes.Share(p.bytes, p.overhead)
		}
		if share >= warnAtShare || c.large.any.Load() {
			c.large.note(stateOf{a.Target, p.name}, len(p.bytes), share)
		}
	}
}

func (l *largeStates) note(s stateOf, bytes int, share float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.all, s)
	if share >= warnAtShare {
		l.forgetOld()
		if l.all == nil {
			l.all = map[stateOf]largeState{}
		}
		if len(l.all) < mostWatched {
			s.address.ID, s.name = strings.Clone(s.address.ID), strings.Clone(s.name) // they may share the memory of a record or an answer
			l.all[s] = largeState{bytes, share, time.Now()}
		}
	}
	l.any.Store(len(l.all) > 0)
}

// forgetOld needs mu.
func (l *largeStates) forgetOld() {
	maps.DeleteFunc(l.all, func(_ stateOf, s largeState) bool { return time.Since(s.written) > warnFor })
}

// largeStateHindrances reports the state that is nearest to its limit, while there is time to do something about it.
func (c *Calls) largeStateHindrances() []control.Hindrance {
	l := &c.large
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetOld()
	if len(l.all) == 0 {
		return nil
	}
	var nearest stateOf
	for s, size := range l.all {
		if size.share > l.all[nearest].share {
			nearest = s
		}
	}
	what := fmt.Sprintf("state %.100q of %.200s has about %.0f %% of the size at which its address fails", nearest.name, nearest.address, 100*l.all[nearest].share)
	if len(l.all) > 1 {
		what += fmt.Sprintf("; at least %d states are near that size", len(l.all))
	}
	return []control.Hindrance{{
		Kind: control.HindranceLargeState, What: what,
		Why: fmt.Sprintf("it has %d bytes, and a record of %s may have %d after compression and %d before", l.all[nearest].bytes, c.Changelog,
			c.Sizes.RecordBytes(), c.Sizes.Largest()),
		Advice: "Move a state that grows into a map, which stores each entry by itself (docs/write/maps.md). " +
			"Otherwise keep less in it, divide it among several ids, or raise max.message.bytes of the application's topics",
	}}
}
