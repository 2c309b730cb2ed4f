package task

import (
	"cmp"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// SpillOldest frees the read budget by turning messages into rows, which leave memory once they are committed. It begins with the addresses that are in
// no call, and among them with the address whose first message has waited longest. It takes the functions that of selects, or all if of is nil, stops
// when it has found the given bytes, and returns the bytes that it found.
func (t *Task) SpillOldest(bytes int64, of func(fn protocol.TypeName) bool) (found int64) {
	if t.addresses-t.inMemory > t.limits.addresses && t.heap < bytes/8 {
		return 0 // the entries of those on disk weigh: to look at all of them, again and again, would free next to nothing
	}
	type waiting struct {
		*Queue
		since int64
	}
	var all []waiting
	for fn, f := range t.functions {
		if of != nil && !of(fn) {
			continue
		}
		for q := range f.queues.all {
			switch taken := q.taken(); {
			case q.memory() == taken:
			case q.evictAll: // it goes already, in portions
				found += q.waits()
			default:
				all = append(all, waiting{q, q.at(taken).arrived})
			}
		}
	}
	slices.SortFunc(all, func(a, b waiting) int {
		if busy := a.flight != nil; busy != (b.flight != nil) {
			return map[bool]int{false: -1, true: 1}[busy]
		}
		if a.since != b.since { // cmp.Or would read both ids each time
			return cmp.Compare(a.since, b.since)
		}
		return a.compare(b.Queue)
	})
	for _, m := range all {
		if found >= bytes {
			break
		}
		found += m.waits()
		m.evictAll = true
		t.spill(m.Queue)
	}
	return found
}

// waits returns the memory that spilling the queue would free: that of the messages that are in no call, and that of the queue's entry if the entry
// stops counting without them.
func (q *Queue) waits() (bytes int64) {
	if t := q.Task; q.taken() == 0 && q.memory() > 0 && t.addresses-t.inMemory < t.limits.addresses {
		bytes = EntryCost
	}
	for i := q.taken(); i < q.memory(); i++ {
		bytes += q.at(i).cost()
	}
	return bytes
}

// Unblock makes rows of the messages that keep a source's position from moving, oldest first: those of its oldest
// records, up to count of them, and every message that arrived before the given time. It stops after most messages, or it
// could be a transaction that never ends in time. It returns the number of addresses.
func (t *Task) Unblock(s *Source, count, most int, arrivedBeforeMillis int64) (addresses int) {
	oldest, is := s.oldest()
	if !is || count == 0 && !s.readBefore(oldest, arrivedBeforeMillis) { // to look at all addresses takes milliseconds
		return 0
	}
	type held struct {
		*Queue
		first uint64
	}
	var holding []held
	for q := range t.all() {
		m := q.firstOf(s)
		if m != nil && (m.number < oldest+uint64(count) || m.arrived < arrivedBeforeMillis) {
			holding = append(holding, held{q, m.number})
		}
	}
	slices.SortFunc(holding, func(a, b held) int {
		if a.first != b.first {
			return cmp.Compare(a.first, b.first)
		}
		return a.compare(b.Queue)
	})
	messages := 0
	for i, m := range holding {
		if messages >= most {
			return i
		}
		messages += m.memory()
		t.spill(m.Queue)
	}
	return len(holding)
}
