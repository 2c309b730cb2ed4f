package task

import (
	"cmp"
	"iter"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// oldest looks for the message of each function that waits for the longest time. There may be a million addresses, and the order in
// which they got their messages is kept nowhere: so it goes over them bit by bit, again and again.
type oldest struct {
	next   func() ([]*Queue, bool)
	stop   func()
	looked int // addresses in this round
	rests  int // calls that do nothing before the next round
}

// atOnce is how many addresses the iteration gives at a time: to change to it and back costs more than to look at one.
const atOnce = 64

// A round over restFrom addresses or more is followed by restFor calls that do nothing. Rounds without
// a rest would take about 1 % of a processor for as long as a backlog lasts.
const (
	restFrom = 256
	restFor  = 8
)

// LookForOldest looks at the next addresses, about so many. Oldest returns the result of the last
// complete round over the addresses, so it can be one round behind.
func (qs *Queues) LookForOldest(addresses int) {
	o := &qs.oldest
	if o.rests > 0 && qs.heap.addresses >= restFrom {
		o.rests--
		return
	}
	if o.next == nil {
		o.next, o.stop = iter.Pull(qs.portions(min(addresses, atOnce)))
	}
	for looked := 0; looked < addresses; {
		portion, is := o.next()
		if !is {
			for _, f := range qs.functions {
				f.oldest, f.found = f.found, 0
			}
			long := o.looked >= restFrom
			o.end()
			if long {
				o.rests = restFor
			}
			return
		}
		looked, o.looked = looked+len(portion), o.looked+len(portion)
		for _, q := range portion {
			q.found = earlierKnown(q.found, q.since())
		}
	}
}

// portions visits the queues, several at a time.
func (qs *Queues) portions(size int) iter.Seq[[]*Queue] {
	return func(yield func([]*Queue) bool) {
		portion := make([]*Queue, 0, size)
		for q := range qs.all() {
			portion = append(portion, q)
			if len(portion) < size {
				continue
			}
			if !yield(portion) {
				return
			}
			clear(portion)
			portion = portion[:0]
		}
		if len(portion) > 0 {
			yield(portion)
		}
	}
}

func (o *oldest) end() {
	if o.stop != nil {
		o.stop()
	}
	*o = oldest{}
}

// since is from when on the first message waits that is not done, in milliseconds; 0: there is none.
func (q *Queue) since() int64 {
	switch {
	case len(q.head) > 0:
		return q.head[0].since()
	case q.stored > 0:
		return q.storedSince
	}
	return 0
}

// Oldest is from when on the message of a function waits that waits for the longest time, in milliseconds; 0: none waits.
func (o *Ordering) Oldest(fn protocol.TypeName) (since int64) {
	f := o.queues.functions[fn]
	if f != nil && f.queues.len() > 0 {
		since = f.oldest
	}
	if f != nil && f.buffered > 0 {
		streams := o.ByTime.lanes[f.lane].streams
		first := streams[slices.IndexFunc(streams, func(s *stream) bool { return s.function == f })]
		since = earlierKnown(since, first.messages[0].since())
	}
	return since
}

// earlierKnown returns the earlier of two times, of which each is 0 if it is unknown.
func earlierKnown(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }
