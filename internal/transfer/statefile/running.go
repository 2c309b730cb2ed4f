package statefile

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
)

const (
	// togetherValues and togetherBytes are how much is sent to the workers at once. More takes them longer than an ordinary transaction,
	// and functions would notice it.
	togetherValues = 400
	togetherBytes  = 512 << 10

	// longestRest is how long the workers are left alone between two requests, if they take so long themselves.
	longestRest = 50 * time.Millisecond

	// mostLater is how many values may wait until the end of the file.
	mostLater = 1000

	// busyPatience is how long the import tries to write a state of an address that always has a call in flight.
	busyPatience = time.Minute
	// awayPatience is how long it goes on without any success, because workers are away.
	awayPatience = 5 * time.Minute

	firstPause, longestPause = 50 * time.Millisecond, time.Second
)

// Workers write values into a running application.
type Workers interface {
	// Write writes values, and returns those that were not written, in their order. If a state is there twice, the later value counts. An
	// error ends the import.
	Write(ctx context.Context, values []*Value, dryRun bool) ([]Unwritten, error)
}

// Unwritten is a value that was not written.
type Unwritten struct {
	Index  int // in the values that were to be written
	Why    Obstacle
	Reason string
}

// Obstacle is what has kept a value from being written.
type Obstacle int

// The obstacles.
const (
	Refused Obstacle = iota // it does not fit the application
	Busy                    // a call of its address is in flight
	Away                    // no worker can write it at the moment
)

// Members are the workers that the application has at the moment.
func Members(ctx context.Context, c Config) ([]string, error) {
	a, err := c.open("import")
	if err != nil {
		return nil, err
	}
	defer a.Close()
	workers, _, err := a.Members(ctx)
	return workers, err
}

// ImportRunning is Import for an application that runs: its workers write the values.
func ImportRunning(ctx context.Context, c Config, from io.Reader, dryRun bool, to Workers) (*Report, error) {
	a, err := c.open("import")
	if err != nil {
		return nil, err
	}
	defer a.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &running{importer: newImporter(a, &c, dryRun), to: to, later: map[valueName]*entry{}, moved: time.Now()}
	return r.report.ended(r.run(ctx, from))
}

// running is an import through the workers. Values go to them in the order of the file. One that has to wait for a call of its address
// is sent again later.
type running struct {
	*importer
	to    Workers
	next  batch
	later map[valueName]*entry
	moved time.Time // when a value was written last, or refused
	again time.Time // since when values are sent again that had to wait
}

type valueName struct {
	address protocol.Address
	state   string
	key     string
	hasKey  bool
}

// entry is a value on its way.
type entry struct {
	*Value
	line int

	since  time.Time // when it could not be written for the first time
	reason string    // why it could not be written the last time
}

func (e *entry) name() valueName {
	name := valueName{address: e.Address, state: e.State}
	if e.Key != nil {
		name.key, name.hasKey = *e.Key, true
	}
	return name
}

func (r *running) run(ctx context.Context, from io.Reader) error {
	plan, err := r.plan(ctx)
	if err != nil {
		return err
	}
	r.follow(ctx, plan)
	return r.sendAll(ctx, from)
}

func (r *running) sendAll(ctx context.Context, from io.Reader) error {
	r.measure(from)
	defer r.Meter.Say()
	if err := r.readFile(ctx, from, r); err != nil {
		return err
	}
	if err := r.flush(ctx); err != nil {
		return err
	}
	if err := r.settle(ctx, 0); err != nil {
		return err
	}
	r.report.Unserved = slices.Sorted(maps.Keys(r.unserved))
	return nil
}

// take sends a value with others.
func (r *running) take(ctx context.Context, v *Value, line int) error {
	if err := r.check(v); err != nil {
		r.refuse(line, err)
		return nil
	}
	e := &entry{Value: v, line: line}
	r.supersede(e)
	if r.next.isFull(e) {
		if err := r.flush(ctx); err != nil {
			return err
		}
		r.supersede(e) // it may have had to wait just now
	}
	r.next.add(e)
	return nil
}

// supersede forgets an earlier value of the same state that still waits: it must not come after this one.
func (r *running) supersede(e *entry) {
	if earlier := r.later[e.name()]; earlier != nil {
		delete(r.later, e.name())
		r.written(earlier)
	}
}

// batch is values that are sent together.
type batch struct {
	entries []*entry
	bytes   int
}

func (b *batch) add(e *entry) {
	b.entries = append(b.entries, e)
	b.bytes += e.size()
}

// size is about what a value takes in a request.
func (e *entry) size() int {
	return len(e.Bytes) + len(e.Address.Type.Namespace) + len(e.Address.Type.Name) + len(e.Address.ID) + len(e.State) + len(e.Type) + len(e.name().key)
}

// continues reports whether a value must be written together with the one before: a journal is of use only as a whole, and its run goes on at once.
func (e *entry) continues(before *entry) bool {
	return e.Address == before.Address && notice.InJournal(before.State, before.Type) && (e.line == before.line || e.Type == workflow.StatusType)
}

// isFull reports whether a value has to go with the next ones. The states of one address stay together, as they stand in an export: a
// function must not see a part of them.
func (b *batch) isFull(next *entry) bool {
	n := len(b.entries)
	switch {
	case n == 0, next.continues(b.entries[n-1]):
		return false
	case b.bytes+next.size() > togetherBytes, n >= 2*togetherValues:
		return true
	}
	return n >= togetherValues && b.entries[n-1].Address != next.Address
}

// flush sends the values that were collected. If too many others wait, they come next.
func (r *running) flush(ctx context.Context) error {
	b := r.next
	r.next = batch{}
	if err := r.send(ctx, b.entries); err != nil {
		return err
	}
	return r.settle(ctx, mostLater)
}

func (r *running) send(ctx context.Context, entries []*entry) error {
	if len(entries) == 0 {
		return nil
	}
	values := make([]*Value, len(entries))
	for i, e := range entries {
		values[i] = e.Value
	}
	began := time.Now()
	left, err := r.to.Write(ctx, values, r.report.DryRun)
	if err != nil {
		return r.cutShort(err)
	}
	backoff.Sleep(ctx, min(time.Since(began), longestRest)) // functions get every other transaction for themselves
	waits := map[int]bool{}
	for _, u := range left {
		waits[u.Index] = true
		r.postpone(entries[u.Index], u)
	}
	for i, e := range entries {
		if !waits[i] {
			r.written(e)
		}
	}
	return nil
}

func (r *running) written(e *entry) {
	r.count(e.Value)
	r.moved = time.Now()
}

// postpone keeps a value that may be written later, and notes one that cannot be written.
func (r *running) postpone(e *entry, u Unwritten) {
	now := time.Now()
	if e.since.IsZero() {
		e.since = now
	}
	e.reason = u.Reason
	tired := u.Why == Busy && now.Sub(e.since) > busyPatience && now.Sub(r.again) > busyPatience
	if tired {
		e.reason = fmt.Sprintf("calls of the address were in flight for %s: import it again later", busyPatience)
	}
	if tired || u.Why == Refused {
		r.refuse(e.line, fmt.Errorf("state %s of %.100s: %s", e.State, e.Address, e.reason))
		r.Meter.Add(1)
		r.moved = now
		return
	}
	r.supersede(e)
	r.later[e.name()] = e
}

// settle sends values again that had to wait, until at most some of them are left.
func (r *running) settle(ctx context.Context, most int) error {
	r.again = time.Now()
	for pause := firstPause; len(r.later) > most; pause = backoff.Next(pause, firstPause, longestPause) {
		r.Meter.Add(0) // shows that nothing comes
		if !backoff.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
		if err := r.resend(ctx); err != nil {
			return err
		}
		if time.Since(r.again) > awayPatience && time.Since(r.moved) > awayPatience {
			first := slices.MinFunc(slices.Collect(maps.Values(r.later)), byLine)
			return r.cutShort(fmt.Errorf("no state could be written for %s: line %d: %s", awayPatience, first.line, first.reason))
		}
	}
	return nil
}

// resend sends all values once more that had to wait.
func (r *running) resend(ctx context.Context) error {
	entries := slices.SortedFunc(maps.Values(r.later), byLine)
	clear(r.later)
	var b batch
	for _, e := range entries {
		if b.isFull(e) {
			if err := r.send(ctx, b.entries); err != nil {
				return err
			}
			b = batch{}
		}
		b.add(e)
	}
	return r.send(ctx, b.entries)
}

func byLine(a, b *entry) int { return cmp.Compare(a.line, b.line) }
