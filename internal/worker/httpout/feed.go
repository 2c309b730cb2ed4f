package httpout

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

const (
	// readRows is how many rows are read at once.
	readRows = 1000
	// settleRows and settleBytes bound what is given to the loop at once.
	settleRows  = 1000
	settleBytes = 1 << 20
)

// A partitionFeed reads the requests of one partition from the store for the Service, and gives their outcomes back to the loop.
type partitionFeed struct {
	outbox.Config
	service *Service
	opened  time.Time
	woken   chan struct{} // there may be rows
	ended   chan struct{} // there is something in done
	oldest  atomic.Int64  // when the first row was put that waits, in milliseconds; 0: none waits

	mu   sync.Mutex
	done []*run

	// Only the service's decide touches these.
	addresses   map[sender]*address
	shares      map[*request]share       // of the requests that have one; a field would make all requests larger
	marks       map[*request]outbox.Mark // the same for marks, see MarkOf
	newStops    map[*request]bool        // until applyStops
	first, last *request                 // in the order of their rows
	leaving     bool                     // no more attempts begin, see Drain

	// These have had their turn while the partition was leaving.
	heldAddresses []*address
	heldRuns      []*run
}

// LoadingFeeds are the feeds that have not read the rows from before their take-over yet.
type LoadingFeeds struct{ byPartition sync.Map }

// Partitions returns those whose requests a later Open may lack. Any goroutine may call it.
func (l *LoadingFeeds) Partitions() (all []int32) {
	for p := range l.byPartition.Range {
		all = append(all, p.(int32))
	}
	return all
}

// Wake makes Run look for new rows.
func (f *partitionFeed) Wake() { tell(f.woken) }

func tell(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Oldest returns when the oldest waiting row was put, and false if no row waits.
func (f *partitionFeed) Oldest() (time.Time, bool) {
	ms := f.oldest.Load()
	return time.UnixMilli(ms), ms != 0
}

// Run reads new rows and settles finished requests until ctx is done.
func (f *partitionFeed) Run(ctx context.Context) {
	s := f.service
	s.post(func() { s.attach(f) })
	defer s.post(func() { s.detach(f) })
	next, err := f.read(0)
	s.Loading.byPartition.CompareAndDelete(f.Partition, f)
	s.post(func() { s.forgetOthers(f) })
	for err == nil {
		select {
		case <-f.woken:
			next, err = f.read(next)
		case <-f.ended:
			err = f.settle(ctx)
		case <-ctx.Done():
			return
		}
	}
	if ctx.Err() == nil {
		f.Failed(err)
	}
}

// read gives the service the facts of all rows from a sequence number on, and returns the number that follows the last row.
// The service gets them all at once, or it could begin a request whose withdrawal is a later row.
func (f *partitionFeed) read(from uint64) (next uint64, err error) {
	_, to := state.PrefixRange(state.OutboxPrefix(f.Target))
	var batches [][]facts
	for more := true; more; {
		var all []facts
		err := f.Store.Scan(state.OutboxKey(f.Target, from), to, readRows, func(key, value []byte) error {
			row, err := factsOf(key, value)
			all = append(all, row)
			return err
		})
		if err != nil {
			return from, fmt.Errorf("partition %d: read the requests to egress %s: %w", f.Partition, f.Target, err)
		}
		if len(all) > 0 {
			from, batches = all[len(all)-1].seq+1, append(batches, all)
		}
		more = len(all) == readRows
	}
	if len(batches) > 0 {
		f.service.post(func() {
			withdrawals := map[outbox.Mark]uint64{}
			for _, all := range batches {
				f.service.add(f, all, withdrawals)
			}
			f.service.applyStops(f)
			f.service.withdraw(f, withdrawals)
		})
	}
	return from, nil
}

// item reads one row into memory that the caller owns. It returns false if the row is gone.
func (f *partitionFeed) item(seq uint64) (item outbox.Item, there bool, err error) {
	from := state.OutboxKey(f.Target, seq)
	err = f.Store.Scan(from, append(from[:len(from):len(from)], 0), 1, func(key, value []byte) error {
		there = true
		item, err = itemOf(key, append([]byte(nil), value...))
		return err
	})
	if err != nil {
		err = fmt.Errorf("partition %d: read a request to egress %s: %w", f.Partition, f.Target, err)
	}
	return item, there, err
}

// finished takes a request whose row can go. The caller has to wake the feed.
func (f *partitionFeed) finished(r *run) {
	f.mu.Lock()
	f.done = append(f.done, r)
	f.mu.Unlock()
}

// settle gives the results of finished requests to the loop.
func (f *partitionFeed) settle(ctx context.Context) error {
	for ctx.Err() == nil {
		runs := f.next()
		if len(runs) == 0 {
			return nil
		}
		var results []outbox.Result
		for _, r := range runs {
			result, there, err := f.result(r)
			if err != nil {
				return err
			}
			if there {
				results = append(results, result)
			}
		}
		if len(results) > 0 {
			f.Settled(ctx, results)
		}
	}
	return nil
}

// next takes as many finished requests as the loop gets at once.
func (f *partitionFeed) next() []*run {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, bytes := 0, 0
	for n < min(len(f.done), settleRows) && bytes < settleBytes {
		bytes += len(f.done[n].outcome.body)
		n++
	}
	runs := f.done[:n:n]
	f.done = f.done[n:]
	return runs
}

func (f *partitionFeed) result(r *run) (result outbox.Result, there bool, err error) {
	s := f.service
	item, there, err := f.item(r.seq)
	if err != nil {
		return result, false, err
	}
	if !there { // nobody but this package removes rows of the egress
		f.Logger.Error("a request is gone before its answer was given back", "egress", f.Target, "partition", f.Partition, "row", r.seq)
		s.post(func() { s.rowRemoved(r) })
		return result, false, nil
	}
	if r.outcome.fault == faultUnread { // also if it can be read now: it was never made
		return result, false, errors.New(r.outcome.why)
	}
	if result, err = resultOf(item, r.outcome, func(e *protocol.Envelope) bool { return s.Fits(s.ctx, e) == nil }); err != nil {
		return result, false, err
	}
	err = f.parts(&item, func(row outbox.Item, _ []byte) {
		result.Parts = append(result.Parts, outbox.Item{Seq: row.Seq, Bytes: row.Bytes})
	})
	if err != nil {
		return result, false, err
	}
	result.Mark, result.Removing = MarkOfRow(item.Sender, item.Payload), r.removing
	result.Removed = func() { s.post(func() { s.rowRemoved(r) }) }
	if result.Refusal != nil {
		f.Metrics.Refused(f.Target, result.Refusal.Reason)
	} else {
		f.Metrics.Delivered(f.Target)
	}
	return result, true, nil
}
