package state

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// A refill reads in pages, each with an iterator of its own. An open iterator keeps compacted files on disk, and Close waits for it.
const (
	refillPageKeys  = 4 << 10
	refillPageBytes = 4 << 20
)

// errPageFull ends the scan of a page.
var errPageFull = errors.New("the page is full")

// refill completes the filter of a partition that was in the folder at the start, by adding the keys that are on disk.
//
// The pages need no common snapshot, and writes need not wait. A row that was written since the start is in the filter already, and
// any other row has been there all the time, so one of the pages has it. A wipe takes the filter from the partition, which ends the refill.
//
// The pages go through the block cache, since Pebble's iterators can not avoid it. That happens once for each partition, and the
// cache (CLOCK-Pro) prefers blocks that are read again to those of a scan.
type refill struct {
	store     *Store
	partition int32
	filter    *filter
	pageKeys  int      // refillPageKeys, but for tests
	from, to  []byte   // the keys of one kind that are still to be read; from is nil after the last page
	hashes    []uint64 // of the keys of the page that was read last
}

// missed notes that Pebble was asked for a row that does not exist, and starts the refill that spares further such questions.
//
// Refills start here and not in Open, because only a partition that is asked for missing rows gains from a filter. So no memory or time goes
// to partitions that have moved to other workers, to standbys, or to a command that only scans the folder.
func (s *Store) missed(p int32, key []byte) {
	if !isFiltered(key) {
		return
	}
	if key[0] == KindValue { // Operators compare the count with their new addresses.
		s.metrics.unfiltered.Inc()
	}
	r := claimRefill(s, p)
	if r == nil || s.enter() != nil {
		return
	}
	go func() { // Close waits for the goroutine as for any call that has entered.
		defer s.leave()
		s.filters.turn <- struct{}{}
		defer func() { <-s.filters.turn }()
		if err := r.run(); err != nil && !errors.Is(err, ErrClosed) {
			s.log.Warn("the filter of a partition could not be refilled: its new addresses are slower until the next start", "partition", p, "error", err)
		}
	}()
}

// claimRefill returns the refill of a partition to the first caller, and nil to later callers or if the partition needs none.
func claimRefill(s *Store, p int32) *refill {
	f := s.filters.get(p)
	if f == nil || f.complete.Load() || f.claimed.Swap(true) {
		return nil
	}
	from, to := KindRange(KindValue)
	return &refill{store: s, partition: p, filter: f, pageKeys: refillPageKeys, from: from, to: to}
}

// run does the whole refill. After an error the filter can never be complete, so its memory is given back.
func (r *refill) run() error {
	err := r.fill()
	if err != nil {
		r.ifCurrent(func(all *filters) { all.set(r.partition, nil) })
	}
	return err
}

func (r *refill) fill() error {
	keys, err := r.estimateKeys(r.from, r.to)
	if err != nil {
		return err
	}
	entries, err := r.estimateKeys(PrefixRange(entryPrefix))
	if err != nil {
		return err
	}
	expiries, err := r.estimateKeys(KindRange(KindExpiry))
	if err != nil {
		return err
	}
	keys = max(keys-entries, 0) + expiries
	r.reserve(keys + keys/2)
	for {
		if err := r.readPage(); err != nil || !r.addPage() {
			return err
		}
	}
}

// estimateKeys guesses the number of the partition's rows in a range from Pebble's tables. Only the size of the filter depends on the guess.
func (r *refill) estimateKeys(from, to []byte) (int, error) {
	if r.store.closed.Load() {
		return 0, ErrClosed
	}
	inRange := pebble.WithKeyRangeFilter(rowKey(nil, r.partition, from), rowKey(nil, r.partition, to))
	levels, err := dbOf(r.store).SSTables(inRange, pebble.WithProperties(), pebble.WithApproximateSpanBytes())
	if err != nil {
		return 0, r.store.readError(r.partition, err)
	}
	keys := 0.0
	for _, tables := range levels {
		for i := range tables {
			t := &tables[i]
			keys += (float64(t.Properties.NumEntries) - float64(t.Properties.NumDeletions)) * float64(t.ApproximateSpanBytes) / float64(t.Size)
		}
	}
	return int(keys), nil
}

// reserve gives the filter one segment for all its keys, since each further segment lets more missing keys pass. The segment takes
// at most an equal share of the free memory, so that the partitions that come first leave enough for the others.
func (r *refill) reserve(keys int) {
	r.ifCurrent(func(all *filters) {
		var incomplete int64
		for _, f := range *all.of.Load() {
			if !f.complete.Load() {
				incomplete++
			}
		}
		granted := min(keys, keysIn((all.limit-all.bytes.Load())/incomplete))
		if granted > max(all.first, r.filter.room) && all.grow(r.filter, granted) {
			r.filter.room = keys // A segment that is too small is overfilled, because growth would take the share of another filter.
		}
	})
}

// readPage reads the next keys from disk, without holding a lock.
func (r *refill) readPage() error {
	r.hashes = r.hashes[:0]
	var next []byte
	keys, size := 0, 0
	err := r.store.Scan(r.partition, r.from, r.to, 0, func(key, value []byte) error {
		if keys == r.pageKeys || size >= refillPageBytes {
			next = append(next, key...)
			return errPageFull
		}
		keys, size = keys+1, size+len(key)+len(value)
		if isFiltered(key) {
			r.hashes = append(r.hashes, r.store.filters.hash(key))
		}
		return nil
	})
	if err != nil && !errors.Is(err, errPageFull) {
		return err
	}
	if next == nil && r.from[0] == KindValue {
		next, r.to = KindRange(KindExpiry)
	}
	r.from = next
	return nil
}

// addPage adds the page that was read to the filter, and reports whether the refill goes on. The last page completes the filter.
func (r *refill) addPage() (more bool) {
	r.ifCurrent(func(all *filters) {
		for _, hash := range r.hashes {
			if !all.put(r.filter, hash) {
				all.set(r.partition, nil)
				return
			}
		}
		more = r.from != nil
		r.filter.complete.Store(!more)
	})
	return more
}

// ifCurrent runs change under the lock of the filters, unless the partition has lost the filter that is being refilled.
func (r *refill) ifCurrent(change func(all *filters)) {
	all := r.store.filters
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.get(r.partition) == r.filter {
		change(all)
	}
}
