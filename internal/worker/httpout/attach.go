package httpout

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

// attach lets a feed take the place of the last one of its partition.
func (s *Service) attach(feed *partitionFeed) {
	if before := s.feeds[feed.Partition]; before != nil {
		s.detach(before)
	}
	s.feeds[feed.Partition], feed.shares, feed.marks = feed, map[*request]share{}, map[*request]outbox.Mark{}
	feed.newStops = map[*request]bool{}
	for _, d := range s.drains {
		d.take(feed)
	}
}

// detach takes the requests of a partition out of the queues, and keeps what is known of those that have begun.
func (s *Service) detach(feed *partitionFeed) {
	if s.feeds[feed.Partition] != feed {
		return
	}
	delete(s.feeds, feed.Partition)
	now := time.Now()
	for q := feed.first; q != nil; q = q.newer {
		if r := q.run; r != nil {
			s.release(r)
			s.pauses.drop(r)
			r.left, s.kept[r.id] = now, r
			s.forgetful = earlier(s.forgetful, now.Add(keepRuns))
		}
		s.count(q.address.function, -1)
	}
	s.addresses -= len(feed.addresses)
	feed.first, feed.last, feed.addresses, feed.shares, feed.marks = nil, nil, nil, nil, nil
	s.fresh.keep(func(a *address) bool { return a.feed != feed })
	s.again.keep(func(r *run) bool { return r.request != nil })
	s.failed.keep(func(r *run) bool { return r.request != nil })
}

// add takes rows that a feed has found. Of a withdrawal it only notes the number.
func (s *Service) add(feed *partitionFeed, all []facts, withdrawals map[outbox.Mark]uint64) {
	if s.feeds[feed.Partition] != feed {
		return
	}
	if s.Waiting() == 0 {
		s.circuit.rest(time.Now())
	}
	for i := range all {
		f := &all[i]
		if f.withdraws {
			withdrawals[f.mark] = f.seq
		}
		if f.isPart || f.withdraws {
			continue
		}
		fn := s.functions[f.function]
		if fn == nil {
			fn = &function{name: f.function}
			s.functions[f.function] = fn
		}
		s.count(fn, 1)
		s.expiry = earlier(s.expiry, s.ends(f.since))
		of := sender{fn, f.sender}
		a := feed.addresses[of]
		if a == nil {
			a = &address{sender: of, feed: feed}
			feed.addresses[of] = a
			s.addresses++
		}
		q := &request{address: a, seq: f.seq, since: f.since, id: f.id, key: f.key, bytes: f.bytes, hasParts: f.hasParts, inherited: f.seq < feed.Inherited}
		q.overlaps = f.overlaps && s.Egress.PerAddress == 1 // The default is there for the order. Any other number is a limit.
		q.doubtful = q.inherited && a.mayHaveBegun(q, s.Egress.PerAddress)
		feed.link(q, f)
		a.requests++
		if r := s.kept[q.id]; r != nil {
			delete(s.kept, q.id)
			s.resume(r, q)
			continue
		}
		a.push(q)
		s.takesTurn(a)
	}
}

// resume goes on with a request that had begun before its partition was opened anew.
func (s *Service) resume(r *run, q *request) {
	r.request, q.run = q, r
	r.inherit(q)
	if r.open {
		q.address.open++
		q.address.overlapping = q.overlaps
	}
	switch {
	case r.outcome != nil:
		s.giveBack(r)
	case !r.calling:
		s.pauses.add(r)
	}
}

// forgetOthers drops what is kept of a partition's requests, when all its rows are read: the others have no row any more.
func (s *Service) forgetOthers(feed *partitionFeed) {
	if s.feeds[feed.Partition] == feed {
		maps.DeleteFunc(s.kept, func(_ id, r *run) bool { return r.partition == feed.Partition })
	}
}

func (f *partitionFeed) link(q *request, row *facts) {
	if row.share != noShare {
		f.shares[q] = row.share
	}
	if row.mark != (outbox.Mark{}) {
		f.marks[q] = row.mark
	}
	if row.stops {
		f.newStops[q] = true
	}
	q.older = f.last
	if f.last == nil {
		f.first = q
		f.oldest.Store(q.since)
	} else {
		f.last.newer = q
	}
	f.last = q
}

func (f *partitionFeed) unlink(q *request) {
	delete(f.shares, q)
	delete(f.marks, q)
	if q.older != nil {
		q.older.newer = q.newer
	} else {
		f.first = q.newer
	}
	if q.newer != nil {
		q.newer.older = q.older
	} else {
		f.last = q.older
	}
	oldest := int64(0)
	if f.first != nil {
		oldest = f.first.since
	}
	f.oldest.Store(oldest)
}

// count notes a request that has come, or one that is gone.
func (s *Service) count(f *function, requests int) {
	before := f.waiting
	f.waiting += requests
	s.waiting.Add(int64(requests))
	if before > 0 && f.waiting > 0 {
		return
	}
	if f.waiting == 0 {
		delete(s.functions, f.name)
	}
	names := slices.SortedFunc(maps.Keys(s.functions), func(a, b protocol.TypeName) int { return strings.Compare(a.String(), b.String()) })
	s.senders.Store(&names)
}
