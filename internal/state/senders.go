package state

import (
	"bytes"
	"context"
	"hash/maphash"
	"math"
	"slices"
	"sync"
)

const (
	// spanRows is how many rows a span has when it is made. A search divides a span that has got more than twice as many.
	spanRows = 512
	// A filter of filterWords lets one of 5,000 other senders pass while it has spanRows.
	filterWords  = 256
	filterProbes = 4
	// mostSpans bounds the filters of a partition at 18 MiB.
	mostSpans = 8192
)

// Senders finds the committed delayed messages of one sender, for operators and for forgetting an address. Any goroutine may use it.
//
// The rows lie in the order in which they fire, and an index in the store would make each delayed message dearer. So the first search reads all rows,
// and divides them into spans, each with a Bloom filter of its senders. Commits add to the filters, and later searches read only the spans that may have the sender.
type Senders struct {
	scan Scanner
	seed maphash.Seed
	turn chan struct{} // holds a token during a search, which alone adds spans

	mu      sync.Mutex   // never held while the store is read, because the loop takes it
	spans   []*span      // in the order of their keys, without gaps
	late    senderFilter // what was committed since a search began to read the rows of a new span
	deleted int
}

// span stands for the rows below a key, from the end of the span before.
type span struct {
	to      []byte
	rows    int
	senders senderFilter
}

type senderFilter [filterWords]uint64

func (f *senderFilter) add(hash uint64) {
	for range filterProbes {
		f[hash/64%filterWords] |= 1 << (hash % 64)
		hash /= 64 * filterWords
	}
}

func (f *senderFilter) mayHave(hash uint64) bool {
	for range filterProbes {
		if f[hash/64%filterWords]&(1<<(hash%64)) == 0 {
			return false
		}
		hash /= 64 * filterWords
	}
	return true
}

// A Scanner is Store.Scan for one partition.
type Scanner func(from, to []byte, limit int, visit func(key, value []byte) error) error

// NewSenders returns an index that has read nothing yet.
func NewSenders(scan Scanner) *Senders {
	unread := &span{rows: 2*spanRows + 1}
	_, unread.to = KindRange(KindTimer)
	for i := range unread.senders {
		unread.senders[i] = math.MaxUint64
	}
	return &Senders{scan: scan, seed: maphash.MakeSeed(), turn: make(chan struct{}, 1), spans: []*span{unread}}
}

// Note takes rows AFTER they are in the store. A filter cannot forget, so the index is not worth keeping once half of its rows are gone.
func (x *Senders) Note(rows []Row) (worthKeeping bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range rows {
		switch {
		case r.Key[0] != KindTimer:
		case r.Value == nil:
			x.deleted++
		default:
			sender, _ := TimerSender(r.Value) // the task has written the row
			hash := maphash.Bytes(x.seed, sender)
			at, _ := slices.BinarySearchFunc(x.spans, r.Key, func(s *span, key []byte) int { return bytes.Compare(s.to, key) }) // no end is the key of a row
			x.spans[at].rows++
			x.spans[at].senders.add(hash)
			x.late.add(hash)
		}
	}
	return x.deleted <= len(x.spans)*spanRows/2
}

// Scan visits the rows of the delayed messages that an id has sent, in the order in which they fire, until visit returns an error. What a search has
// learned by the end of ctx serves the next one.
func (x *Senders) Scan(ctx context.Context, id string, visit func(key, row []byte) error) error {
	select {
	case x.turn <- struct{}{}:
		defer func() { <-x.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	match := func(key, row []byte) error {
		sender, err := TimerSender(row)
		switch {
		case err != nil:
			return err
		case string(sender) != id:
			return ctx.Err()
		}
		return visit(key, row)
	}
	hash := maphash.String(x.seed, id)
	from, _ := KindRange(KindTimer)
	var err error
	for at := 0; at < len(x.spans) && err == nil; at++ {
		x.mu.Lock()
		wanted, crowded := x.spans[at].senders.mayHave(hash), x.spans[at].rows > 2*spanRows
		x.mu.Unlock()
		switch {
		case wanted && crowded && len(x.spans) < mostSpans:
			err = x.divide(at, from, match)
		case wanted:
			err = x.scan(from, x.spans[at].to, 0, match)
		}
		from = x.spans[at].to
	}
	return err
}

// Keys returns the keys of all rows that Scan visits.
func (x *Senders) Keys(id string) (keys [][]byte, err error) {
	err = x.Scan(context.Background(), id, func(key, _ []byte) error {
		keys = append(keys, bytes.Clone(key))
		return nil
	})
	return keys, err
}

// divide visits the first rows of a span, and gives them a span of their own. The other rows keep the old filter.
func (x *Senders) divide(at int, from []byte, visit func(key, row []byte) error) error {
	x.mu.Lock()
	clear(x.late[:])
	x.mu.Unlock()
	first := &span{to: x.spans[at].to}
	err := x.scan(from, first.to, spanRows, func(key, row []byte) error {
		sender, _ := TimerSender(row) // visit reports a damaged row
		first.senders.add(maphash.Bytes(x.seed, sender))
		first.rows++
		if first.rows == spanRows {
			first.to = append(bytes.Clone(key), 0)
		}
		return visit(key, row)
	})
	if err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range x.late {
		first.senders[i] |= x.late[i]
	}
	if bytes.Equal(first.to, x.spans[at].to) {
		x.spans[at] = first
	} else {
		x.spans = slices.Insert(x.spans, at, first)
	}
	return nil
}
