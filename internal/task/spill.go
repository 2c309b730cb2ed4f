package task

import (
	"cmp"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// spill makes the messages of a queue rows at the next cuts, and takes them out of memory after that.
func (qs *Queues) spill(q *Queue) {
	if q.spill {
		return
	}
	q.spill = true
	qs.spills = append(qs.spills, q)
	qs.rows.Touch()
}

// SpillOldest frees the read budget by turning messages into rows, which leave memory once they are committed. It begins with the addresses that are in
// no call, and among them with the address whose first message has waited longest. It takes the functions that of selects, or all if of is nil, stops
// when it has found the given bytes, and returns the bytes that it found.
func (qs *Queues) SpillOldest(bytes int64, of func(fn protocol.TypeName) bool) (found int64) {
	if qs.heap.addresses-qs.heap.inMemory > qs.limits.addresses && qs.heap.messages < bytes/8 {
		return 0 // the entries of those on disk weigh: to look at all of them, again and again, would free next to nothing
	}
	type waiting struct {
		*Queue
		since int64
	}
	var all []waiting
	for fn, f := range qs.functions {
		if of != nil && !of(fn) {
			continue
		}
		for q := range f.queues.all {
			switch taken := q.taken(); {
			case q.memory() == taken:
			case q.evictAll: // it goes already, in portions
				found += qs.heap.freedBy(q)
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
		found += qs.heap.freedBy(m.Queue)
		m.evictAll = true
		qs.spill(m.Queue)
	}
	return found
}

// freedBy returns the memory that spilling the queue would free: that of the messages that are in no call, and that of the queue's entry if the entry
// stops counting without them.
func (h *heapUse) freedBy(q *Queue) (bytes int64) {
	if q.taken() == 0 && q.memory() > 0 && h.addresses-h.inMemory < h.limits.addresses {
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
func (qs *Queues) Unblock(s *Source, count, most int, arrivedBeforeMillis int64) (addresses int) {
	oldest, is := s.oldest()
	if !is || count == 0 && !s.readBefore(oldest, arrivedBeforeMillis) { // to look at all addresses takes milliseconds
		return 0
	}
	type held struct {
		*Queue
		first uint64
	}
	var holding []held
	for q := range qs.all() {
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
		qs.spill(m.Queue)
	}
	return len(holding)
}

// copies is what cuts may still copy of the messages that wait long, or fill memory.
type copies struct {
	messages int
	bytes    int64
}

func (c *copies) left() bool { return c.messages > 0 && c.bytes > 0 }

// copying is what may be copied within a time, over which it is spread evenly. If that is zero, the next cut may copy all.
type copying struct {
	all, rest copies
	within    time.Duration
}

// part is what a cut may copy that comes so long after the one before.
func (c *copying) part(after time.Duration) copies {
	if after >= c.within {
		return c.rest
	}
	share := float64(after) / float64(c.within)
	return copies{min(c.rest.messages, int(float64(c.all.messages)*share)+1), min(c.rest.bytes, int64(float64(c.all.bytes)*share)+1)}
}

// Copies reports whether messages are to be copied because they wait long, or for the sake of memory.
func (qs *Queues) Copies() bool { return len(qs.spills) > 0 }

// LimitCopies bounds what the cuts until the next call of it copy of them, which comes within a time: where there are many cuts,
// each copies a part. The others become rows by and by: a transaction that copied all at once would keep everybody waiting.
func (qs *Queues) LimitCopies(messages int, bytes int64, within time.Duration) {
	all := copies{messages, bytes}
	qs.copying = copying{all, all, within}
	if qs.Copies() {
		qs.rows.Touch()
	}
}

// copySpills makes rows of the messages of the queues to be spilled, as many as may be copied now.
func (qs *Queues) copySpills(now copies) {
	done, before := 0, now
	for _, q := range qs.spills {
		if !now.left() {
			break
		}
		n := 0
		for ; n < q.memory() && now.left(); n++ {
			if m := q.at(n); m.seq == 0 {
				now.messages--
				now.bytes -= int64(len(m.invocation))
			}
		}
		qs.rowsUpTo(q, n)
		qs.evicts = append(qs.evicts, q)
		if n < q.memory() {
			break
		}
		q.spill = false
		done++
	}
	qs.spills = append(qs.spills[:0], qs.spills[done:]...)
	qs.copying.rest.messages -= before.messages - now.messages
	qs.copying.rest.bytes -= before.bytes - now.bytes
}
