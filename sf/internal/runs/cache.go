package runs

import (
	"bytes"
	"container/list"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Cache keeps the goroutines of long runs between calls, so that a step needs no replay. No answer
// depends on it, because a run is used only with its own journal, or with one that continues it. The zero
// value is empty.
type Cache struct {
	mu       sync.Mutex
	runs     map[statefun.Address]*list.Element
	byUse    list.List // of *cached, the latest first
	bytes    int
	isClosed bool

	blocked blockedRuns // the goroutines that could not be ended
}

type cached struct {
	run    *run
	lookup *lookup // may be nil
	head   []byte
	bytes  int
}

// cacheBytes bounds a Cache. A run counts for runBytes, and for what it makes of its journal.
var cacheBytes = 128 << 20

const runBytes = 32 << 10

// take returns the run of an address as its stored journal has it, or nil. Head is nil if there is no journal.
func (c *Cache) take(self statefun.Address, head []byte, logOf func(head *journal, offset int) ([]byte, error)) (*run, *lookup, error) {
	c.mu.Lock()
	found := c.remove(c.runs[self])
	c.mu.Unlock()
	if found == nil {
		return nil, nil, nil
	}
	if bytes.Equal(found.head, head) {
		return found.run, found.lookup, nil
	}
	stored, _ := readHead(head) // The caller reports a head that cannot be read.
	if stored == nil {
		found.run.close()
		return nil, nil, nil
	}
	log, err := logOf(stored, found.run.j.logBytes())
	if err != nil || !found.run.catchUp(stored, log) {
		found.run.close()
		return nil, nil, err
	}
	return found.run, nil, nil // Its lookup has not been told of these results.
}

// put takes a run that waits.
func (c *Cache) put(r *run, l *lookup, head []byte) {
	added := &cached{r, l, head, runBytes + len(head) + 8*r.size + r.held}
	c.mu.Lock()
	if c.runs == nil {
		c.runs = map[statefun.Address]*list.Element{}
	}
	evicted := []*cached{c.remove(c.runs[r.self])}
	c.runs[r.self], c.bytes = c.byUse.PushFront(added), c.bytes+added.bytes
	// The newest run stays even if it is too large, or each of its steps would need a replay.
	for c.bytes > cacheBytes && c.byUse.Len() > 1 || c.isClosed && c.byUse.Len() > 0 {
		evicted = append(evicted, c.remove(c.byUse.Back()))
	}
	c.mu.Unlock()
	closeAll(evicted)
}

// remove does nothing for nil. It needs the lock.
func (c *Cache) remove(element *list.Element) *cached {
	if element == nil {
		return nil
	}
	removed := c.byUse.Remove(element).(*cached)
	delete(c.runs, removed.run.self)
	c.bytes -= removed.bytes
	return removed
}

// Close ends all goroutines, also those of the calls that still come.
func (c *Cache) Close() {
	c.mu.Lock()
	c.isClosed = true
	var evicted []*cached
	for c.byUse.Len() > 0 {
		evicted = append(evicted, c.remove(c.byUse.Back()))
	}
	c.mu.Unlock()
	closeAll(evicted)
}

// closeAll runs deferred functions of the program, so it must not have the lock.
func closeAll(evicted []*cached) {
	for _, e := range evicted {
		if e != nil {
			e.run.close()
		}
	}
}

// catchUp gives a run what other processes have added to its journal. Behind a load balancer, that is the
// usual case. It reports whether the stored journal continues the run's own. If not, the run is of no use.
// Log is the part of the stored log behind the length of the run's own.
func (r *run) catchUp(stored *journal, log []byte) bool {
	j, known := r.j, r.j.logBytes()
	if stored.logBytes() < known {
		return false
	}
	news := stored.entriesAfter(log, j.Sum)
	if start := news[startIndex]; start != nil {
		stored.Start, stored.Spent = start.Result, start.Spent
	} else if known > 0 { // The checksum covers them.
		stored.Start, stored.Spent = j.Start, j.Spent
	}
	if news == nil || !stored.beginsAs(j) {
		return false
	}
	delete(news, startIndex)
	inHead := j.Steps // What the run's own log does not have is in its head.
	if known > 0 {
		inHead = j.changedEntries()
	}
	if slices.ContainsFunc(inHead, func(e *entry) bool { return news[e.Index] == nil }) {
		return false
	}
	for _, i := range slices.Sorted(maps.Keys(news)) {
		switch e := news[i]; {
		case i == len(j.Steps):
			j.Steps = append(j.Steps, e)
		case i < 0 || i > len(j.Steps) || !e.continues(j.Steps[i]):
			return false
		default:
			*j.Steps[i] = *e
		}
		if j.Steps[i].Done > r.turn {
			r.results = append(r.results, j.Steps[i])
		}
	}
	slices.SortFunc(r.results, byResult)
	stored.Steps = j.Steps
	*j, r.isLive = *stored, false
	r.isHeard.Store(false)
	r.resume <- struct{}{}
	return r.awaitReplay() == nil && r.goLive() == nil
}

// beginsAs compares all that the code and the keys depend on, besides the entries. The name of the run and
// its epoch are not enough: a call whose answer was never committed may have begun the run on another
// version, restarted it with another start, or retried it from another step.
func (j *journal) beginsAs(other *journal) bool {
	isSameRun := j.Run == other.Run && j.Epoch == other.Epoch && j.Version == other.Version && j.Began == other.Began && j.Waiting == other.Waiting
	return isSameRun && reflect.DeepEqual(j.Start, other.Start) && maps.Equal(j.Renewed, other.Renewed) && reflect.DeepEqual(j.Spent, other.Spent)
}

// continues reports whether an entry has all that the code has seen of an earlier one.
func (e *entry) continues(old *entry) bool {
	isSame := e.Name == old.Name && e.Turn == old.Turn && e.Input == old.Input && e.Key == old.Key && e.OwnKey == old.OwnKey && (e.Left || !old.Left)
	return isSame && (old.Done == 0 || e.Done == old.Done && e.At == old.At && e.Full == old.Full && reflect.DeepEqual(e.Result, old.Result))
}
