package controltest

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/lookback"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Recorded is a topic of recorded calls in memory: a lookback.Topic. One goroutine at a time may use it.
type Recorded struct {
	// Run and Selection are those of the next transactions; an empty run records nothing.
	Run       string
	Selection recording.Selection
	// First are the offsets below which records are deleted.
	First []int64
	// Open has for a partition the offset of a transaction that does not end.
	Open map[int32]int64

	records      [][]lookback.Record // each is followed by the end of its transaction
	stamps       []recording.Stamp
	transactions int
}

// NewRecorded makes an empty topic, with a run that records all calls of the functions of namespaces.
func NewRecorded(partitions int32, namespaces ...string) *Recorded {
	r := &Recorded{
		Run: "first", Selection: recording.Selection{Share: module.AllIDs}, First: make([]int64, partitions), Open: map[int32]int64{},
		records: make([][]lookback.Record, partitions), stamps: make([]recording.Stamp, partitions),
	}
	for _, namespace := range namespaces {
		r.Selection.Functions = append(r.Selection.Functions, module.Pattern{Namespace: namespace, Name: "*"})
	}
	return r
}

// Commit is a transaction of worker w0 that has changed a partition.
func (r *Recorded) Commit(partition int32, at time.Time, calls ...recording.Call) {
	r.transactions++
	page := recording.Page{Stamp: recording.Stamp{Transaction: "w0/" + strconv.Itoa(r.transactions), Run: r.Run}, Before: r.stamps[partition], Selection: r.Selection}
	r.stamps[partition] = page.Stamp
	var entries []byte
	for i := range calls {
		e := calls[i].Entry()
		entries = recording.AppendEntry(entries, e.Append(nil))
	}
	if r.Run != "" {
		r.Append(partition, at, page.Encode(entries))
	}
}

// Append writes any record.
func (r *Recorded) Append(partition int32, at time.Time, value []byte) {
	r.records[partition] = append(r.records[partition], lookback.Record{Offset: r.End(partition), Time: at.Truncate(time.Millisecond), Value: value})
}

// End is the offset of the next record.
func (r *Recorded) End(partition int32) int64 { return 2 * int64(len(r.records[partition])) }

// Stamps implements lookback.Topic.
func (r *Recorded) Stamps(context.Context) ([]recording.Stamp, error) {
	return slices.Clone(r.stamps), nil
}

// Bounds implements lookback.Topic.
func (r *Recorded) Bounds(context.Context) (first, end []int64, err error) {
	for p := range r.records {
		end = append(end, r.End(int32(p)))
	}
	return slices.Clone(r.First), end, nil
}

// Since implements lookback.Topic.
func (r *Recorded) Since(_ context.Context, at time.Time) (offsets []int64, err error) {
	for p, records := range r.records {
		offsets = append(offsets, r.End(int32(p)))
		if i := slices.IndexFunc(records, func(r lookback.Record) bool { return r.Time.UnixMilli() >= at.UnixMilli() }); i >= 0 {
			offsets[p] = max(records[i].Offset, r.First[p])
		}
	}
	return offsets, nil
}

// Read implements lookback.Topic.
func (r *Recorded) Read(_ context.Context, partition int32, offset int64, bytes int) (lookback.Part, error) {
	part := lookback.Part{First: r.First[partition], Next: max(offset, r.First[partition])}
	end, open := r.Open[partition]
	if !open {
		end = r.End(partition)
	}
	for ; part.Next < end && bytes > 0; part.Next++ {
		if record := r.records[partition][part.Next/2]; record.Offset == part.Next {
			part.Records, bytes = append(part.Records, record), bytes-len(record.Value)
		}
	}
	return part, nil
}

// Record lets f write to the topic of recorded calls. The first call makes it, for the namespaces example and shop.
func (a *Application) Record(f func(*Recorded)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.recorded == nil {
		a.recorded = NewRecorded(a.partitions, "example", "shop")
	}
	f(a.recorded)
}

// Called records calls, each in a transaction of its own, and applies what they do to states.
func (a *Application) Called(calls ...recording.Call) {
	a.Record(func(r *Recorded) {
		for _, c := range calls {
			r.Commit(a.partition(c.Target), c.Time, c)
			for _, m := range c.Answer.Mutations {
				a.at(c.Target).state[m.Name] = control.Value{Type: m.Type, Size: len(m.Value), Bytes: m.Value}
				if m.Delete {
					delete(a.at(c.Target).state, m.Name)
				}
			}
		}
	})
}

var errNotRecorded = control.Refuse(control.ErrNotFound, "recording is off")

// Calls implements control.Worker.
func (w *Worker) Calls(ctx context.Context, q control.CallQuery) (page control.CallPage, err error) {
	if err := w.enter(ctx); err != nil {
		return page, err
	}
	defer w.leave()
	if w.application.recorded == nil {
		return page, errNotRecorded
	}
	return lookback.Calls(ctx, w.application.recorded, q)
}

// StateAt implements control.Worker.
func (w *Worker) StateAt(ctx context.Context, a protocol.Address, at time.Time) ([]control.PastState, error) {
	today, err := w.State(ctx, a)
	if err != nil {
		return nil, err
	}
	if err := w.enterAt(ctx, a); err != nil {
		return nil, err
	}
	defer w.leave()
	if w.application.recorded == nil {
		return nil, errNotRecorded
	}
	return lookback.StateAt(ctx, w.application.recorded, lookback.StateQuery{Address: a, At: at, Today: today, Search: time.Minute})
}

// Revert implements control.Worker. It is not recorded.
func (w *Worker) Revert(ctx context.Context, at protocol.Address, to time.Time, by control.Change) (control.Committed, error) {
	past, err := w.StateAt(ctx, at, to)
	if err != nil {
		return control.Committed{}, err
	}
	a := w.application
	a.mu.Lock()
	defer a.mu.Unlock()
	by.Action = control.ActionRevert
	done := control.Committed{Partition: a.partition(at), Time: now(), Done: string(by.Action)}
	if by.DryRun {
		return done, nil
	}
	selects := func(name string) bool { return len(by.States) == 0 || slices.Contains(by.States, name) }
	maps.DeleteFunc(a.at(at).state, func(name string, _ control.Value) bool { return selects(name) })
	for _, s := range past {
		if s.Value != nil && selects(s.Name) {
			a.at(at).state[s.Name] = *s.Value
		}
	}
	a.changes = append(a.changes, Made{at, by, now()})
	done.Transaction = "test-" + strconv.Itoa(len(a.changes))
	return done, nil
}
