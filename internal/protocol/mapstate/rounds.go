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
// Scattered reads cannot be foreseen, so after ManyRounds a map is sent whole, if it fits.
type Rounds struct {
	Reader
	// Prefetched says that entries were asked for which perhaps no message reads.
	Prefetched bool
	// HidesWhole keeps the next View from telling the whole map.
	HidesWhole bool
	// Cautious says that a request with these messages has failed: see MaySpeculate.
	Cautious bool

	wanted     map[string]*wantedEntries // by the names of the maps
	readsAhead bool
	sentWhole  bool
	guesses    guesses

	noPrefetch, noReadAhead, noWhole bool // see Shrink
}

// wantedEntries has each key and range once, because an attempt that is repeated reads them again.
type wantedEntries struct {
	Read
	// ahead has the bytes that each range gets beyond its limit. They are the same in each round, or
	// the next range would no longer begin where this one ends. A key is a range without a limit.
	ahead map[Range]int
	// behind has the bytes of each covered span of the last view, under both of its edges.
	behind map[edge]int

	wantsWhole bool // The map was asked for after ManyRounds.
	tooLarge   bool // The whole map did not fit, so it is not scanned again.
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
	"and go on in a message to the same address", tooManyRounds(ManyRounds))

func tooManyRounds(n int) error {
	return fmt.Errorf("one message has asked for entries %d times: %w", n, ErrTooManyRounds)
}

// Asked is that of the views of the next request.
func (r *Rounds) Asked() bool { return r.Round > 0 || r.noPrefetch }

// HasSurplus reports whether the request has entries that perhaps no message reads.
func (r *Rounds) HasSurplus() bool {
	return r.Prefetched || r.readsAhead || r.sentWhole || r.guesses.sent
}

// Want notes the answer to a batch of so many messages, and returns how many the next round has.
func (r *Rounds) Want(w Wanted, messages int) (int, error) {
	switch {
	case r.Round >= ManyRounds && r.noReadAhead:
		return 0, errNoReadAhead
	case r.Round >= MaxRounds:
		return 0, tooManyRounds(MaxRounds)
	case w.Messages > 0:
		messages = w.Messages
	case !r.Asked():
		r.Prefetched = true
	}
	room := r.spareBytes()
	for _, read := range w.Reads {
		room = r.add(read, room)
		r.wanted[read.Map].wantsWhole = r.Round >= ManyRounds && !r.noWhole && r.MaySpeculate()
	}
	r.Round++
	return messages, nil
}

// spareBytes is the room for entries that nobody has asked for. The other half of what is left is for
// what the function reads next.
func (r *Rounds) spareBytes() int { return max(MaxReadBytes-r.Bytes, 0) / 2 }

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

// View reads all that was wanted of a map. The caller calls BeginRequest before each request.
func (r *Rounds) View(source Source, name string) (View, error) {
	w := r.wanted[name]
	if w == nil {
		return View{}, nil
	}
	if w.wantsWhole && !w.tooLarge && !r.HidesWhole {
		if whole, fits := r.readWhole(source); fits {
			return whole, nil
		}
		w.tooLarge = true
	}
	v, err := r.read(source, &w.Read, w.ahead)
	if r.Round >= WideFromRound && !r.noReadAhead {
		w.behind = v.bytesByEdge()
	}
	return v, err
}

// readWhole reports no error, because a damaged entry must fail only a call that reads it.
func (r *Rounds) readWhole(source Source) (whole View, fits bool) {
	size, room := 0, r.spareBytes()
	err := source.Scan(All, false, func(e Entry) bool {
		whole.Entries = append(whole.Entries, e)
		size += e.size() + EntryOverhead
		return size <= room
	})
	if err != nil || size > room {
		return View{}, false
	}
	r.Bytes += size
	r.sentWhole, whole.Covered = true, []Span{All}
	return whole, true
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
	if messages > 1 || r.guesses.sent {
		return LimitOf(err) != ""
	}
	return r.HasSurplus() && (errors.Is(err, ErrTooManyBytes) || errors.Is(err, errNoReadAhead))
}

// Shrink begins the call anew, and returns how many messages it keeps. A batch is halved. A single
// message is tried without guesses, and then also without whole maps. Then it is tried without reading
// ahead, without its prefetch, and without both. So none of these can fail a message that would pass
// without it.
func (r *Rounds) Shrink(messages int) int {
	cautious := r.Cautious
	switch {
	case messages > 1 || r.guesses.sent:
		*r = Rounds{}
	case r.sentWhole:
		*r = Rounds{noPrefetch: r.noPrefetch, noWhole: true}
	case r.readsAhead:
		*r = Rounds{noPrefetch: r.noPrefetch, noReadAhead: true}
	default:
		*r = Rounds{noPrefetch: true}
	}
	r.Cautious, r.guesses.off = cautious, messages == 1
	return max(messages/2, 1)
}
