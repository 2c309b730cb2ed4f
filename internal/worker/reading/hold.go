package reading

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// Reason is why a source is not fetched now.
type Reason uint8

// The reasons, in the order in which they are looked at.
const (
	NoReason      Reason = iota // it is fetched
	WindowFull                  // too many records lie between its position and what was read
	BudgetUsed                  // waiting messages use up the read budget
	OutboxFull                  // too many records wait for other clusters
	DiskFull                    // too many messages wait on disk in its partition, or where its records go
	FunctionDown                // all functions that it feeds are down, and enough waits for them
	SchemaMissing               // its next record needs a schema that the registry has not given yet
	FarEnough                   // its functions have enough to do, and more records would make no batches or be left to the next owner; this is no limit
	TableLoads                  // a topic with first: true has earlier records
	AheadOfTime                 // with backlogOrder: time, other partitions have earlier records
)

// String is the reason as metrics and logs name it.
func (r Reason) String() string {
	return [...]string{"none", "window", "read-budget", "outbox", "pending", "function-down", "schema", "read-ahead", "table", "time-order"}[r]
}

const (
	// continueBelow is the part of a limit below which a source is read again that waited for it, so that it does not wait again at
	// once.
	continueBelow = 0.75

	// tryEvery is how often a source is read whose functions refuse every call, and tryPace for how many bytes a second: a record may be
	// for an address that they would serve, and only that shows it.
	tryEvery = 2 * time.Second
	tryPace  = 128 << 10

	// outageShare is the part of the read budget that is read for a function that is down: enough to begin with when it is back.
	outageShare = 4
)

// Hold stops the fetching of a source that has reached a limit. The loop calls it after each batch of the source.
func (rs *Readers) Hold(b *Batch) {
	defer rs.holdAhead(b) // last, because a limit may set the source aside
	f := b.Feed
	if f.IsMailbox() {
		defer b.noteMailboxRead()
	}
	f.brought += b.Bytes
	if f.reader.kind == ofAside {
		f.reader.hurries.Store(rs.mayHurry(f, time.Now()))
	}
	rs.noteFull(b)
	rs.HoldForSchema(b)
	if rs.byTime() && !f.IsMailbox() {
		rs.holdForTime(b)
	}
	if f.waits != NoReason {
		return
	}
	if rs.floods(f) {
		rs.setAside(f)
		return
	}
	if rs.Budget.UsedTo(Pressing) {
		for _, fn := range f.targets {
			rs.shares.Recount(fn, rs.Tasks)
		}
	}
	if why := rs.mustWait(f, 1); why != NoReason {
		f.tryAt = time.Now().Add(max(tryEvery, time.Duration(b.Bytes)*time.Second/tryPace))
		rs.holdFor(f, why, f.reader.mixed())
		rs.regulate(f.reader)
	}
}

// noteMailboxRead keeps records from overtaking the timers that lie in a mailbox which waits.
func (b *Batch) noteMailboxRead() {
	upTo, isAtEnd := time.Now().UnixMilli(), b.End >= b.Readable
	if n := len(b.Records); n > 0 && !isAtEnd {
		upTo = b.Records[n-1].Written
	}
	b.Feed.Task.Ordering.MailboxRead(upTo, b.Feed.waits != NoReason, isAtEnd)
}

// Release lets sources be fetched again that have room.
func (rs *Readers) Release(now time.Time) {
	for _, r := range rs.now {
		mixed := r.mixed()
		if mixed { // a source of another function has joined the reader, and must not wait for this backlog
			r.ahead = nil
		}
		for f := range r.active() {
			f.brought = 0
			if f.waits != NoReason {
				rs.holdFor(f, rs.stillWaits(f, now), mixed)
			}
		}
		rs.regulate(r)
	}
	rs.busy = rs.copying() > 0 || rs.Waiting() > 0 || slices.ContainsFunc(rs.now, func(r *reader) bool { return r.ahead != nil })
}

// stillWaits is why a source waits on. Now and then it is read although its functions refuse every call.
func (rs *Readers) stillWaits(f *Feed, now time.Time) Reason {
	if f.needsSchema() {
		return SchemaMissing
	}
	why := rs.mustWait(f, continueBelow)
	if why == FunctionDown && !now.Before(f.tryAt) && slices.ContainsFunc(f.targets, rs.refusesAll) {
		return NoReason
	}
	return why
}

// Busy reports whether sources wait, or messages are to be copied: then Spill and Release are to be called soon.
func (rs *Readers) Busy() bool { return rs.busy }

// Waiting counts the sources that are not fetched because something is full, or a schema is missing.
func (rs *Readers) Waiting() (n int) {
	for f := range rs.Feeds() {
		if f.waits != NoReason {
			n++
		}
	}
	return n
}

// Throttled returns the sources that could be read, and wait because the worker has enough to do.
func (rs *Readers) Throttled() map[*task.Source]bool {
	all := map[*task.Source]bool{}
	for f := range rs.Feeds() {
		if f.waits != SchemaMissing && (f.Waits() != NoReason || f.reader.valve.shut()) {
			all[f.Source] = true
		}
	}
	return all
}

// IsFullOf reports whether a source waits for a limit of which a function's messages take the most.
func (rs *Readers) IsFullOf(fn protocol.TypeName) bool {
	for f := range rs.Feeds() {
		if culprit, _ := rs.Culprit(f); culprit == fn.String() {
			return true
		}
	}
	return false
}

// holdFor notes why a source waits, and stops its fetching or lets it go on.
//
// For memory the whole reader waits if all that it reads is for the same functions: it goes on as soon as there is room, with what
// the client has fetched ahead. A source that is paused lost that, and would wait when it is let go until the broker has answered
// for the others. So a source whose functions have too much is set aside, to a reader of its own kind.
func (rs *Readers) holdFor(f *Feed, why Reason, mixed bool) {
	if f.IsMailbox() && f.waits != NoReason && why == NoReason {
		f.Task.Ordering.MailboxResumes(time.Now().UnixMilli())
	}
	f.waits = why
	forMemory := why == BudgetUsed && !f.IsMailbox()
	if forMemory && mixed && f.reader.kind != ofAside {
		rs.setAside(f)
		return
	}
	f.pause(why != NoReason && (mixed || !forMemory))
}

// regulate lets a reader wait, or go on, that reads for the same functions only.
func (rs *Readers) regulate(r *reader) {
	if r.ahead != nil {
		r.valve.Shut()
		return
	}
	part := 0.0
	for f := range r.active() {
		if f.waits == BudgetUsed && !f.paused {
			part, _ = rs.shares.Waits(f.targets, continueBelow)
			break
		}
	}
	r.valve.Set(part)
}

// pause tells the client whether to fetch a source.
func (f *Feed) pause(paused bool) {
	f.held.Store(paused)
	if paused == f.paused {
		return
	}
	f.paused = paused
	at := map[string][]int32{f.reader.cluster.TopicName(f.Source.Topic): {f.Source.Partition}}
	if paused {
		f.reader.client.PauseFetchPartitions(at)
	} else {
		f.reader.client.ResumeFetchPartitions(at)
	}
}

// mustWait compares with a part of the limits.
func (rs *Readers) mustWait(f *Feed, part float64) Reason {
	limits := rs.Module.Application.Limits
	switch {
	case float64(f.Source.Window()) >= part*float64(limits.RecordsPerSource):
		return WindowFull
	case f.IsMailbox(): // it does not wait for the budget, which others fill, but for a multiple of it
		if rs.Budget.UsedTo(2 * part) {
			return BudgetUsed
		}
		if rs.awaitedTask(f, part) != nil {
			return DiskFull
		}
	case rs.isAheadOfTime(f, part):
		return AheadOfTime
	case rs.Outbox.Full(part):
		return OutboxFull
	case rs.awaitedTask(f, part) != nil:
		return DiskFull
	case rs.feedsOutage(f, part):
		return FunctionDown
	case rs.Budget.UsedTo(part/outageShare) && rs.LeftToNextOwner(f.Task, f.targets): // the partitions that stay need the memory
		return FarEnough
	default:
		if _, waits := rs.shares.Waits(f.targets, part); waits {
			return BudgetUsed
		}
	}
	return NoReason
}

// feedsOutage reports whether all functions that a source feeds are down, and have enough to do when they come back. An endpoint
// may look so because of a few addresses. Then one that is well has to be found, to be called next.
func (rs *Readers) feedsOutage(f *Feed, part float64) bool {
	for _, fn := range f.targets {
		down, untried := rs.down(fn)
		if !down {
			return false
		}
		d := rs.shares.Of(fn)
		if float64(d.Rows+d.Heap) < part*float64(rs.Budget.Limit())/outageShare || !untried && rs.shares.MayFind(d) {
			return false
		}
	}
	return len(f.targets) > 0
}

// Culprit is the function that has the most of what a source waits for, with its bytes in memory or on disk. It has no name when
// that is not for a function.
func (rs *Readers) Culprit(f *Feed) (function string, bytes int64) {
	take := func(fn protocol.TypeName, used int64) {
		if used > bytes {
			function, bytes = fn.String(), used
		}
	}
	switch f.waits {
	case DiskFull:
		rs.FullTask(f).Queues.Uses(func(fn protocol.TypeName, u task.Use) { take(fn, u.Rows) })
	case FunctionDown:
		for _, fn := range f.targets {
			take(fn, rs.shares.Of(fn).Rows)
		}
	case BudgetUsed:
		for fn, d := range rs.shares.All() {
			take(fn, d.Heap+d.Entries)
		}
	case WindowFull:
		f.Task.Queues.Uses(func(fn protocol.TypeName, u task.Use) {
			if len(f.targets) == 0 || slices.Contains(f.targets, fn) {
				take(fn, u.Heap+u.Rows)
			}
		})
	}
	return function, bytes
}
