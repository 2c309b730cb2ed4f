package mapstate

import (
	"errors"
	"fmt"
)

// Rounds is what a call has asked for so far, in a worker or in the test kit. Each round reads all
// of it anew, so the function sees one moment of each map. The zero value is a new call.
//
// A range that begins where a widened span of the last view ends is read ahead, by as many bytes as
// that span has. So a loop that takes one entry at a time doubles its entries with each round.
type Rounds struct {
	Reader
	// Prefetched says that entries were asked for which perhaps no message reads.
	Prefetched bool

	wanted     map[string]*wantedEntries // by the names of the maps
	readsAhead bool

	noPrefetch, noReadAhead bool // see Shrink
}

// wantedEntries has each key and range once, because an attempt that is repeated reads them again.
type wantedEntries struct {
	Read
	// ahead has the bytes that each range gets beyond its limit. They are the same in each round, or
	// the next range would no longer begin where this one ends. A key is a range without a limit.
	ahead map[Range]int
	// behind has the bytes of each covered span of the last view, under both of its edges.
	behind map[edge]int
}

// An edge is where a scan in one direction begins.
type edge struct {
	bound   string
	reverse bool
}

func (r Range) edge() edge {
	if r.Reverse {
		return edge{r.Stop, true}
	}
	return edge{r.Start, false}
}

var errNoReadAhead = fmt.Errorf("%w. Reading ahead has made the request too large: take fewer entries, "+
	"and go on in a message to the same address", ErrTooManyRounds)

// Asked is that of the views of the next request.
func (r *Rounds) Asked() bool { return r.Round > 0 || r.noPrefetch }

// HasSurplus reports whether the request has entries that perhaps no message reads.
func (r *Rounds) HasSurplus() bool { return r.Prefetched || r.readsAhead }

// Want notes the answer to a batch of so many messages, and returns how many the next round has.
func (r *Rounds) Want(w Wanted, messages int) (int, error) {
	switch {
	case r.Round >= MaxRounds && r.noReadAhead:
		return 0, errNoReadAhead
	case r.Round >= MaxRounds:
		return 0, ErrTooManyRounds
	case w.Messages > 0:
		messages = w.Messages
	case !r.Asked():
		r.Prefetched = true
	}
	room := max(MaxReadBytes-r.Bytes, 0) / 2 // The other half is for what the function reads next.
	for _, read := range w.Reads {
		room = r.add(read, room)
	}
	r.Round++
	return messages, nil
}

// Add notes a direct read, which takes no round and so is not read ahead.
func (r *Rounds) Add(read Read) { r.add(read, 0) }

// add notes a read, and returns what it leaves of the room for reading ahead.
func (r *Rounds) add(read Read, room int) int {
	if r.wanted == nil {
		r.wanted = map[string]*wantedEntries{}
	}
	w := r.wanted[read.Map]
	if w == nil {
		w = &wantedEntries{ahead: map[Range]int{}}
		r.wanted[read.Map] = w
	}
	for _, key := range read.Keys {
		one := Range{Span: Span{Start: key}}
		if _, has := w.ahead[one]; !has {
			w.Keys, w.ahead[one] = append(w.Keys, key), 0
		}
	}
	for _, one := range read.Ranges {
		if _, has := w.ahead[one]; !has {
			ahead := min(w.behind[one.edge()], room)
			w.Ranges, w.ahead[one] = append(w.Ranges, one), ahead
			r.readsAhead = r.readsAhead || ahead > 0
			room -= ahead
		}
	}
	return room
}

// View reads all that was wanted of a map. The caller sets Bytes to 0 before each request.
func (r *Rounds) View(source Source, name string) (View, error) {
	w := r.wanted[name]
	if w == nil {
		return View{}, nil
	}
	v, err := r.read(source, &w.Read, w.ahead)
	if r.Round >= WideFromRound && !r.noReadAhead {
		w.behind = v.bytesByEdge()
	}
	return v, err
}

// bytesByEdge leaves out the spans without entries.
func (v *View) bytesByEdge() map[edge]int {
	sizes, rest := map[edge]int{}, v.Entries
	for _, s := range v.Covered {
		size := 0
		for ; len(rest) > 0 && rest[0].Key < s.Stop; rest = rest[1:] {
			if s.Has(rest[0].Key) {
				size += rest[0].size() + EntryOverhead
			}
		}
		if size > 0 {
			sizes[edge{s.Stop, false}], sizes[edge{s.Start, true}] = size, size
		}
	}
	return sizes
}

// CanShrink reports whether a batch that has failed with err may stay within the limits after Shrink.
func (r *Rounds) CanShrink(err error, messages int) bool {
	if messages > 1 {
		return LimitOf(err) != ""
	}
	return r.HasSurplus() && (errors.Is(err, ErrTooManyBytes) || errors.Is(err, errNoReadAhead))
}

// Shrink begins the call anew, and returns how many messages it keeps. A batch is halved. A single
// message is tried without reading ahead, then without its prefetch, and then without both. So
// neither can fail a message that would pass without it.
func (r *Rounds) Shrink(messages int) int {
	switch {
	case messages > 1:
		*r = Rounds{}
	case r.readsAhead:
		*r = Rounds{noPrefetch: r.noPrefetch, noReadAhead: true}
	default:
		*r = Rounds{noPrefetch: true}
	}
	return max(messages/2, 1)
}
