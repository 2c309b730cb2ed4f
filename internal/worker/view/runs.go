package view

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// Runs lists the runs of workflows that are on a worker's disk. It reads only the selected addresses, and the pages of a journal
// only while its run waits for a step function.
type Runs struct {
	Store      *state.Store
	Partitions []int32
	Plain      map[protocol.TypeName]bool // functions that are passed over, because they are known to be no workflows
}

// List returns a page. One that runs out of time ends where it has come to.
func (l *Runs) List(ctx context.Context, q control.RunQuery, after *protocol.Address) (page control.StoredRunPage, err error) {
	scan := state.AddressScan{Kind: state.KindValue, Prefix: q.Prefix, After: after, Hidden: task.IsReserved}
	if q.Function != "" {
		scan.Function = protocol.SplitTypeName(q.Function)
	} else {
		scan.Hidden = func(fn protocol.TypeName) bool { return l.Plain[fn] || task.IsReserved(fn) }
	}
	failed := func(e error) { err = errors.Join(err, e) }
	rows := map[protocol.Address][]workflow.Row{}
	var lists []list
	for _, p := range l.Partitions {
		lists = append(lists, func(yield func(protocol.Address, bool) bool) {
			failed(l.Store.Snapshot(p, func(get state.Snapshot) error {
				return withRuns(found(l.Store.Partition(p).Addresses, scan, failed), get, &q, rows, yield)
			}))
		})
	}
	addresses, last := merge(ctx, lists, control.AddressQuery{Limit: q.Limit, Until: q.Until})
	for _, a := range addresses {
		page.Addresses = append(page.Addresses, control.AddressRuns{Runs: rows[a]})
	}
	page.Next, page.Partitions = last, l.Partitions
	return page, err
}

// withRuns yields each address with whether it has selected runs, and adds these to rows.
func withRuns(all list, get state.Snapshot, q *control.RunQuery, rows map[protocol.Address][]workflow.Row, yield func(protocol.Address, bool) bool) error {
	names := workflow.ListedStates(q.State)
	for a := range all {
		values, err := workflowStates(get, a, names)
		if err != nil {
			return err
		}
		selected := slices.DeleteFunc(workflow.RowsOf(a, values), func(r workflow.Row) bool { return !q.Selects(&r) })
		if err := readAttempts(get, a, selected); err != nil {
			return err
		}
		if len(selected) > 0 {
			rows[a] = selected
		}
		if !yield(a, len(selected) > 0) {
			break
		}
	}
	return nil
}

// readAttempts marks the row of a run that repeats a step.
func readAttempts(get state.Snapshot, a protocol.Address, rows []workflow.Row) (err error) {
	for i := range rows {
		rows[i].ReadAttempts(func(name string) []byte {
			values, unread := workflowStates(get, a, []string{name})
			err = errors.Join(err, unread)
			if len(values) == 0 {
				return nil
			}
			return values[0].Value
		})
	}
	return err
}

// workflowStates reads those of the named states that an address has, and that have not expired.
func workflowStates(get state.Snapshot, a protocol.Address, names []string) (values []protocol.StateValue, err error) {
	for _, name := range names {
		row, err := get(state.ValueKey(a, name))
		if err != nil {
			return nil, err
		}
		if row == nil {
			continue
		}
		value, unparsed := state.ParseValue(slices.Clone(row))
		stamp, unread := get(state.ExpiryKey(a, name))
		expires, err := expiration(stamp, name, nil)
		if err := errors.Join(unparsed, unread, err); err != nil {
			return nil, err
		}
		if expires.IsZero() || time.Now().Before(expires) {
			values = append(values, protocol.StateValue{Name: name, Type: value.Type, Value: value.Bytes, Present: true})
		}
	}
	return values, nil
}
