// Package mapcache holds what one call knows of a map: the entries that it has read, with its own
// writes over them. Nothing is kept from one call to the next.
package mapcache

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/RaduBerinde/btreemap"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// A Cache is the known part of a map. It keeps the keys and values that it is given.
type Cache struct {
	// Asked is that of the request's view.
	Asked bool

	// live has no trace of a deleted entry, so a queue does not get slower with each entry that is taken.
	live *btreemap.BTreeMap[string, []byte]
	// covered has the start and the stop of each span in which live is complete. Spans do not touch.
	covered *btreemap.BTreeMap[string, string]
	written map[string][]byte // nil for a deletion
	cleared bool
}

// NewTree returns an empty tree that is sorted as a map is.
func NewTree[V any]() *btreemap.BTreeMap[string, V] {
	const degree = 16
	return btreemap.New[string, V](degree, strings.Compare)
}

// Scan goes over the part of a tree that lies in a span.
func Scan[V any](tree *btreemap.BTreeMap[string, V], s mapstate.Span, reverse bool) iter.Seq2[string, V] {
	if reverse {
		return tree.Descend(btreemap.LT(s.Stop), btreemap.GE(s.Start))
	}
	return tree.Ascend(btreemap.GE(s.Start), btreemap.LT(s.Stop))
}

// New returns a cache that knows what the view of a request tells.
func New(v mapstate.View) *Cache {
	c := &Cache{Asked: v.Asked, live: NewTree[[]byte](), covered: NewTree[string](), written: map[string][]byte{}}
	c.Learn(v)
	return c
}

// Learn adds the answer to a read of something that the cache did not know.
func (c *Cache) Learn(v mapstate.View) {
	for _, e := range v.Entries {
		if _, written := c.written[e.Key]; !written {
			c.live.ReplaceOrInsert(e.Key, e.Value)
		}
	}
	for _, s := range v.Covered {
		c.cover(s)
	}
}

// cover adds a span, and merges it with those that it touches.
func (c *Cache) cover(s mapstate.Span) {
	if s.IsEmpty() {
		return
	}
	for {
		other := c.lastSpan(btreemap.LE(s.Stop))
		if other.IsEmpty() || other.Stop < s.Start {
			break
		}
		c.covered.Delete(other.Start)
		s = mapstate.Span{Start: min(s.Start, other.Start), Stop: max(s.Stop, other.Stop)}
	}
	c.covered.ReplaceOrInsert(s.Start, s.Stop)
}

// lastSpan returns the last covered span that starts within a bound, or an empty span.
func (c *Cache) lastSpan(within btreemap.UpperBound[string]) mapstate.Span {
	for start, stop := range c.covered.Descend(within, btreemap.Min[string]()) {
		return mapstate.Span{Start: start, Stop: stop}
	}
	return mapstate.Span{}
}

// Lookup returns the value of a key, which is nil if there is no such entry or if that is not known.
func (c *Cache) Lookup(key string) (value []byte, known bool) {
	if written, is := c.written[key]; is {
		return written, true
	}
	_, value, known = c.live.Get(key)
	return value, known || c.lastSpan(btreemap.LE(key)).Has(key)
}

// Unknown returns those of the keys that must be read, sorted and each once.
func (c *Cache) Unknown(keys []string) (unknown []string) {
	for _, key := range keys {
		if _, known := c.Lookup(key); !known {
			unknown = append(unknown, key)
		}
	}
	slices.Sort(unknown)
	return slices.Compact(unknown)
}

// Range appends the entries of a range as far as they are known. It also returns the rest of the
// range, whose limit is 0 if nothing is left to read.
func (c *Cache) Range(entries []mapstate.Entry, r mapstate.Range) (_ []mapstate.Entry, rest mapstate.Range) {
	var known mapstate.Span
	known, r.Span = c.split(r.Span, r.Reverse)
	for key, value := range Scan(c.live, known, r.Reverse) {
		if r.Limit == 0 {
			break
		}
		entries = append(entries, mapstate.Entry{Key: key, Value: value})
		r.Limit--
	}
	if r.IsEmpty() {
		r.Limit = 0
	}
	return entries, r
}

// split divides a span where it stops being covered, seen from its start or in reverse from its end.
func (c *Cache) split(s mapstate.Span, reverse bool) (known, rest mapstate.Span) {
	if !reverse {
		edge := min(max(c.lastSpan(btreemap.LE(s.Start)).Stop, s.Start), s.Stop)
		return mapstate.Span{Start: s.Start, Stop: edge}, mapstate.Span{Start: edge, Stop: s.Stop}
	}
	edge := s.Stop
	if last := c.lastSpan(btreemap.LT(s.Stop)); last.Stop >= s.Stop {
		edge = max(last.Start, s.Start)
	}
	return mapstate.Span{Start: edge, Stop: s.Stop}, mapstate.Span{Start: s.Start, Stop: edge}
}

// Deletions counts the keys that the call has deleted in a span. It goes over all writes.
func (c *Cache) Deletions(s mapstate.Span) (n int) {
	for key, value := range c.written {
		if value == nil && s.Has(key) {
			n++
		}
	}
	return n
}

// Write sets an entry, or deletes it if the value is nil.
func (c *Cache) Write(key string, value []byte) {
	c.written[key] = value
	if value == nil {
		c.live.Delete(key)
	} else {
		c.live.ReplaceOrInsert(key, value)
	}
}

// Clear deletes all entries. From then on the whole map is known.
func (c *Cache) Clear() {
	c.live.Clear(false)
	c.cover(mapstate.All)
	c.written, c.cleared = map[string][]byte{}, true
}

// Changes returns the last write of each key, in the order of the keys.
func (c *Cache) Changes() *mapstate.Changes {
	changes := &mapstate.Changes{Clear: c.cleared}
	for _, key := range slices.Sorted(maps.Keys(c.written)) {
		changes.Entries = append(changes.Entries, mapstate.Entry{Key: key, Value: c.written[key]})
	}
	return changes
}
