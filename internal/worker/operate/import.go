package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

const (
	// ImportWait is how long an import waits if all of its addresses have calls in flight. It is short, because whoever sends it has other
	// values to go on with.
	ImportWait = 2 * time.Second

	// auditedFunctions bounds the functions that the record of an import names.
	auditedFunctions = 100
)

// importing is an Import on its way through the loop.
type importing struct {
	control.Import
	c       *Control
	request Request
	tired   *time.Timer // ends the wait for a free address; nil: nothing has waited
	done    control.Imported
	types   map[importedState]string // of the values that were accepted, which the tasks do not have yet

	tooLarge []error // by the index of the value; nil if it fits
}

type importedState struct {
	address protocol.Address
	name    string
}

// Import is control.Worker's.
func (c *Control) Import(ctx context.Context, in control.Import) (control.Imported, error) {
	if err := c.started(); err != nil {
		return control.Imported{}, err
	}
	if !in.DryRun {
		if err := c.worker.PrepareAudit(ctx); err != nil {
			return control.Imported{}, err
		}
	}
	i := &importing{Import: in, c: c, types: map[importedState]string{}}
	for _, v := range in.Values {
		i.tooLarge = append(i.tooLarge, c.checkSize(ctx, v.Address, v.Name, v.Type, v.Value))
	}
	i.request.free, i.request.apply = i.free, i.apply
	committed, err := c.await(ctx, &i.request)
	if errors.Is(err, control.ErrBusy) {
		all := control.Imported{}
		for n := range in.Values {
			all.Left = append(all.Left, control.Left{Index: n, Err: control.ErrBusy})
		}
		return all, nil
	}
	if err != nil {
		return control.Imported{}, err
	}
	i.done.Committed = committed
	return i.done, nil
}

// free reports whether there is something to do: at least one value that no call stands in the way of, and room for it in the
// transaction. An address that gets one message after the other is free only
// between two calls, so this is asked again after each step of the loop.
func (i *importing) free() bool {
	if i.DryRun || len(i.Values) == 0 {
		return true
	}
	if i.c.loop.Full() {
		return false
	}
	for n := range i.Values {
		if n > 0 && i.Values[n].Address == i.Values[n-1].Address {
			continue
		}
		if !i.c.isBusy(i.Values[n].Address) {
			return true
		}
	}
	if i.tired == nil {
		i.tired = time.AfterFunc(ImportWait, func() {
			if i.request.settled.CompareAndSwap(false, true) {
				i.request.End("", time.Now(), control.ErrBusy)
			}
		})
	}
	return false
}

// isBusy reports whether a call of an address is in flight that a change of its state has to wait for, as isFree does for one change.
func (c *Control) isBusy(a protocol.Address) bool {
	partition := c.partitionOf(a)
	return c.ownedNow(partition) == nil && c.task(partition).Queues.Busy(a) && !c.isFailing(a)
}

// apply writes all values that can be written.
func (i *importing) apply() (done string, err error) {
	var written []*control.NewState
	functions := map[string]int{}
	for n := range i.Values {
		v := &i.Values[n]
		if err := cmp.Or(i.tooLarge[n], i.takes(v)); err != nil {
			i.done.Left = append(i.done.Left, control.Left{Index: n, Err: err})
			continue
		}
		written = append(written, v)
		i.types[importedState{v.Address, v.Name}] = v.Type
		functions[v.Address.Type.String()]++
	}
	i.done.Written = len(written)
	done = control.ImportDone(len(written))
	if i.DryRun || len(written) == 0 {
		return done, nil
	}
	notices, err := i.notices(written)
	if err != nil {
		return "", err
	}
	if err := i.c.record(&i.request, i.entry(functions)); err != nil {
		return "", err
	}
	note := changeNote(control.ActionImport, i.Caller)
	for _, v := range written {
		if err := i.write(v, note); err != nil { // the values before it are in the transaction
			return "", fmt.Errorf("%w: %w", control.ErrUnknown, err)
		}
	}
	for t, list := range notices {
		i.c.notify(t, list)
	}
	return done, nil
}

// write records and writes a value that takes has accepted.
func (i *importing) write(v *control.NewState, note string) error {
	t := i.c.task(i.c.partitionOf(v.Address))
	if t.Queues.Busy(v.Address) { // with a call that fails
		i.c.abandonCall(t, v.Address)
	}
	i.c.notify(t, windowtimer.ForWrite(v.Address, v.Name, v.Type, v.Value, i.c.loop.Now()))
	if v.Key == nil {
		i.c.recordChange(t, v.Address, note, protocol.Mutation{Name: v.Name, Type: v.Type, Value: v.Value})
		t.States.ImportValue(v.Address, v.Name, state.Value{Type: v.Type, Bytes: v.Value}, v.Expires)
		return nil
	}
	key, err := importedKey(v)
	if err != nil {
		return err
	}
	i.c.recordChange(t, v.Address, note, entryMutation(v.Name, v.Type, key, append([]byte{}, v.Value...)))
	return t.States.ImportEntry(v.Address, v.Name, v.Type, key, state.Entry{Expires: v.Expires, Bytes: v.Value})
}

// importedKey returns the key of an entry as it is stored.
func importedKey(v *control.NewState) (string, error) {
	keyType, _ := mapstate.SplitType(v.Type)
	return mapkey.Parse(keyType, *v.Key)
}

// notices returns what runs have to be told when the values are written, by the task that sends it.
func (i *importing) notices(values []*control.NewState) (map[*task.Task][]protocol.Envelope, error) {
	journals, notices := map[protocol.Address][]protocol.Mutation{}, map[*task.Task][]protocol.Envelope{}
	for _, v := range values {
		if notice.InJournal(v.Name, v.Type) {
			journals[v.Address] = append(journals[v.Address], protocol.Mutation{Name: v.Name, Type: v.Type, Value: v.Value})
		}
	}
	for a, mutations := range journals {
		t := i.c.task(i.c.partitionOf(a))
		change, err := planJournal(t, a, mutations...)
		if err != nil {
			return nil, err
		}
		notices[t] = append(notices[t], change.notices...)
	}
	return notices, nil
}

// takes says why a value cannot be written, or not now.
func (i *importing) takes(v *control.NewState) error {
	c, partition := i.c, i.c.partitionOf(v.Address)
	switch err := c.ownedNow(partition); {
	case err != nil:
		return err
	case task.IsReserved(v.Address.Type):
		return fmt.Errorf("%w: the name of function %s is reserved", control.ErrInvalid, v.Address.Type)
	case v.Name == "" || v.Type == "":
		return fmt.Errorf("%w: the value needs a name and a type", control.ErrInvalid)
	case !i.DryRun && c.isBusy(v.Address):
		return control.ErrBusy
	}
	t := c.task(partition)
	if err := cmp.Or(t.States.CheckValue(v.Address, v.Name, v.Type), i.checkStored(t, v)); err != nil {
		return fmt.Errorf("%w: %w", control.ErrInvalid, err)
	}
	return nil
}

// checkStored refuses an entry for any state but its map, and a plain value for a map.
func (i *importing) checkStored(t *task.Task, v *control.NewState) error {
	stored, _, err := t.States.Value(v.Address, v.Name)
	has := cmp.Or(i.types[importedState{v.Address, v.Name}], stored.Type)
	if v.Key == nil { // a value that cannot be read may still be replaced
		return mapstate.CheckPlainWrite(has, v.Type)
	}
	if err := cmp.Or(err, mapstate.CheckEntryWrite(has, v.Type)); err != nil {
		return err
	}
	_, err = importedKey(v)
	return err
}

// entry is the audit's, from the number of values of each function.
func (i *importing) entry(functions map[string]int) control.AuditEntry {
	e := control.AuditEntry{Caller: i.Caller, From: i.From, Action: control.ActionImport, Values: i.done.Written}
	for _, name := range slices.Sorted(maps.Keys(functions)) {
		if len(e.Functions) < auditedFunctions && len(name) <= auditedText {
			e.Functions = append(e.Functions, control.FunctionValues{Function: name, Values: functions[name]})
		}
	}
	return e
}
