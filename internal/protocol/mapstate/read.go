package mapstate

import (
	"errors"
	"fmt"
)

// Wanted is the answer of a function that needs entries. It names only what the request lacked: the
// next request has all that was wanted so far.
type Wanted struct {
	Reads []Read
	// Messages counts the messages up to and including the one that reads. The worker ends the batch
	// there. Zero marks a prefetch, for which no message has run and the batch stays whole.
	Messages int
}

// A Read asks for entries of one map.
type Read struct {
	Map    string
	Keys   []string
	Ranges []Range
}

// A Range asks for the first Limit entries of a span, or in Reverse for the last ones.
type Range struct {
	Span
	Limit   int
	Reverse bool
}

// The limits of one call, in all its maps together.
const (
	MaxReadBytes = 4 << 20
	MaxRounds    = 1000
	// MaxRowKeyBytes bounds the row keys of the changed entries. Each repeats the address and is
	// padded, so a small answer could otherwise make a huge transaction.
	MaxRowKeyBytes = 32 << 20

	// EntryOverhead is what each entry, absent key and range counts besides its bytes.
	EntryOverhead = 8
	// WideFromRound is the first round in which ranges are widened: see Reader.
	WideFromRound = 2
	// ManyRounds is the number of rounds after which a call gets a map whole, if the map fits. It is
	// also the limit of a call whose ranges cannot be read ahead, because its requests are large.
	ManyRounds = 100
)

// The errors of a call that goes past a limit.
var (
	ErrTooManyBytes = fmt.Errorf("one message reads more than %d MiB of entries: give ranges a lower limit and get_many (LookupMany in Go) fewer keys, "+
		"and go on in a message to the same address", MaxReadBytes>>20)
	ErrTooManyRounds = errors.New("read many entries at once with get_many (LookupMany in Go) or " +
		"a range with a limit, and read no keys that come from the clock or from random numbers")
	ErrTooManyChanges = fmt.Errorf("one message changes so many entries that their rows have more than %d MiB of keys: change fewer, "+
		"and go on in a message to the same address", MaxRowKeyBytes>>20)
)

// LimitOf names the limit over which a call has failed. The name is empty for any other error.
func LimitOf(err error) string {
	switch {
	case errors.Is(err, ErrTooManyBytes):
		return "bytes"
	case errors.Is(err, ErrTooManyRounds):
		return "rounds"
	case errors.Is(err, ErrTooManyChanges):
		return "changes"
	}
	return ""
}

// A Source has the entries of one map. The values that it hands out stay valid.
type Source interface {
	// Get returns the value of a key, or nil.
	Get(key string) ([]byte, error)
	// Scan visits the entries of a span in order, until visit returns false.
	Scan(s Span, reverse bool, visit func(Entry) bool) error
}

// A Reader answers the reads for one request, and holds them to MaxReadBytes.
type Reader struct {
	// Round counts the answers with Wanted so far. From WideFromRound on, a view also covers the gaps
	// on both sides of a range. A range that ends at the present time ends later in each round, and
	// would otherwise never be covered.
	Round int
	// Bytes is how much was read so far.
	Bytes int
}

// Read returns the view that answers a read.
func (r *Reader) Read(source Source, read *Read) (View, error) { return r.read(source, read, nil) }

// read gives each range up to so many bytes of entries beyond its limit as ahead says.
func (r *Reader) read(source Source, read *Read, ahead map[Range]int) (View, error) {
	var v View
	for _, key := range read.Keys {
		value, err := source.Get(key)
		switch {
		case err != nil:
			return View{}, err
		case !r.count(len(key) + len(value)):
			return View{}, ErrTooManyBytes
		}
		v.tell(key, value)
	}
	for _, asked := range read.Ranges {
		if err := r.readRange(&v, source, asked, ahead[asked]); err != nil {
			return View{}, err
		}
	}
	return Join(v), nil
}

// count reports whether the limit allows an item of that size.
func (r *Reader) count(bytes int) bool {
	r.Bytes += bytes + EntryOverhead
	return r.Bytes <= MaxReadBytes
}

func (r *Reader) readRange(v *View, source Source, asked Range, ahead int) error {
	covered, left := asked.Span, asked.Limit
	err := source.Scan(asked.Span, asked.Reverse, func(e Entry) bool {
		if left <= 0 {
			ahead -= e.size() + EntryOverhead
		}
		if ahead < 0 {
			return false
		}
		v.Entries = append(v.Entries, e)
		left--
		if left <= 0 && asked.Reverse {
			covered.Start = e.Key
		} else if left <= 0 {
			covered.Stop = After(e.Key)
		}
		return r.count(e.size()) && (left > 0 || ahead > 0)
	})
	if err == nil && !r.count(len(asked.Start)+len(asked.Stop)) {
		err = ErrTooManyBytes
	}
	if err == nil && r.Round >= WideFromRound && !covered.IsEmpty() {
		covered, err = widen(source, covered)
	}
	v.Covered = append(v.Covered, covered)
	return err
}

// widen extends a span on both sides up to the next entries.
func widen(source Source, s Span) (Span, error) {
	wide := All
	below := source.Scan(Span{Stop: s.Start}, true, func(e Entry) bool { wide.Start = After(e.Key); return false })
	above := source.Scan(Span{s.Stop, End}, false, func(e Entry) bool { wide.Stop = e.Key; return false })
	return wide, errors.Join(below, above)
}
