package operate

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/lookback"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// stateSearch is how long the recorded calls are searched in each direction for those of an address.
const stateSearch = 3 * time.Second

// StateAt is control.Worker's.
func (c *Control) StateAt(ctx context.Context, a protocol.Address, at time.Time) ([]control.PastState, error) {
	past, _, err := c.stateAt(ctx, a, at)
	return past, err
}

func (c *Control) stateAt(ctx context.Context, a protocol.Address, at time.Time) (past []control.PastState, today []control.StateValue, err error) {
	q := lookback.StateQuery{Address: a, At: at, Search: stateSearch}
	if q.Today, err = c.State(ctx, a); err != nil {
		return nil, nil, err
	}
	q.Today = control.WithoutExpired(q.Today)
	err = c.ask(ctx, func() {
		if t := c.task(c.partitionOf(a)); t != nil {
			q.Declared = slices.Clone(t.Registry.States(a.Type))
		}
	})
	if err != nil {
		return nil, nil, err
	}
	past, err = lookback.StateAt(ctx, recordedTopic{c}, q)
	return past, q.Today, err
}

// reverting is a Revert on its way through the loop. The past does not change, so it is read beforehand, while calls of the address go on.
type reverting struct {
	control.Change
	c       *Control
	address protocol.Address
	to      time.Time
	past    []control.PastState
	today   []control.StateValue // as they were when past was read
}

// Revert is control.Worker's.
func (c *Control) Revert(ctx context.Context, a protocol.Address, to time.Time, by control.Change) (done control.Committed, err error) {
	if task.IsReserved(a.Type) {
		return done, fmt.Errorf("%w: %s is the worker's own", control.ErrInvalid, a.Type)
	}
	by.Action = control.ActionRevert
	r := &reverting{Change: by, c: c, address: a, to: to.UTC()}
	if r.past, r.today, err = c.stateAt(ctx, a, to); err != nil {
		return done, err
	}
	if err := r.selectStates(); err != nil {
		return done, err
	}
	for _, s := range r.past {
		if s.Basis == control.BasisUnknown {
			return done, cannotRevert(s.Name, s.Doubt)
		}
		if s.Value == nil {
			continue
		}
		if err := c.checkSize(ctx, a, s.Name, s.Value.Type, s.Value.Bytes); err != nil {
			return done, err
		}
	}
	var entry *control.AuditEntry
	if !by.DryRun {
		entry = &control.AuditEntry{Caller: by.Caller, From: by.From, Action: string(by.Action), Address: a.String(), To: &r.to}
		for _, name := range r.States {
			entry.States = append(entry.States, wording.Cut(name, auditedText))
		}
	}
	partition := c.partitionOf(a)
	free := func() bool { return c.isFree(partition, a, &r.Change) }
	done, err = formChange{c, partition, by.Form}.commit(ctx, entry, &Request{free: free, apply: r.apply})
	done.Partition = partition
	return done, err
}

func cannotRevert(name, why string) error {
	return fmt.Errorf("%w: state %q cannot be brought back: %s. Name the other states to bring only those back", control.ErrInvalid, name, why)
}

// selectStates drops the states that the revert does not name, if it names any. A name that the address never had is refused, because it is probably
// misspelled, and the caller would believe that the state is back.
func (r *reverting) selectStates() error {
	r.States = slices.Compact(slices.Sorted(slices.Values(r.States)))
	var known []string
	for _, s := range r.past {
		known = append(known, s.Name)
	}
	for _, name := range r.States {
		if !slices.Contains(known, name) {
			return fmt.Errorf("%w: no recorded call of %s around that time has a state %.200q, so nothing was changed; its states are %s",
				control.ErrInvalid, r.address, name, wording.Cut(fmt.Sprintf("%q", known), auditedText))
		}
	}
	r.States = control.WithPages(r.States, r.past, r.today)
	r.past = slices.DeleteFunc(r.past, func(s control.PastState) bool { return !r.selects(s.Name) })
	return nil
}

func (r *reverting) selects(name string) bool {
	return len(r.States) == 0 || slices.Contains(r.States, name)
}

// apply checks all states before it writes one.
func (r *reverting) apply() (done string, err error) {
	a := r.address
	if err := r.c.ownedNow(r.c.partitionOf(a)); err != nil {
		return "", err
	}
	t := r.c.task(r.c.partitionOf(a))
	changes, err := r.changes(t)
	if err != nil {
		return "", err
	}
	journal, err := planJournal(t, a, changes...)
	if journal.damage != nil {
		return "", fmt.Errorf("%w: the recorded calls do not have the whole journal of that time, so nothing was changed: %w", control.ErrInvalid, journal.damage)
	}
	if err != nil || r.DryRun {
		return r.sentence(changes), err
	}
	r.c.abandonCall(t, a)
	t.Rows.Touch() // only an offset of the group proves a commit whose end was not acknowledged
	if len(changes) == 0 {
		return r.sentence(changes), nil
	}
	undo := r.undo(t, changes)
	r.c.mutate(t, a, changeNote(fmt.Sprintf("%s to %s", r.Action, exactly(r.to)), r.Caller), changes...)
	r.c.notify(t, journal.notices)
	return r.sentence(changes) + "; " + undo, nil
}

// undo says how changes that are about to be made can be taken back.
func (r *reverting) undo(t *task.Task, changes []protocol.Mutation) string {
	m, _ := r.c.worker.Module()
	setting := m.Application.Recording
	if setting == nil || !r.c.parts.Recorder.Wants(r.address, recording.Changed) {
		return "the address is not recorded now, so no revert can undo this"
	}
	for _, change := range changes {
		now, exists, _ := t.States.Value(r.address, change.Name) // it was read a moment ago
		if exists && (setting.Masks(change.Name) || setting.Masks(now.Type)) {
			return fmt.Sprintf("%q is masked, so no revert can undo this", change.Name)
		}
	}
	revert := "a revert"
	if len(r.States) > 0 {
		revert = "a revert of the same states"
	}
	return revert + " to " + exactly(r.c.loop.Now().Truncate(time.Microsecond)) + " undoes this"
}

// changes are what makes the states what they were.
func (r *reverting) changes(t *task.Task) (changes []protocol.Mutation, err error) {
	wanted := slices.Clone(r.past)
	for _, spec := range t.Registry.States(r.address.Type) { // the function may have declared one since the past was read
		if r.selects(spec.Name) && !slices.ContainsFunc(wanted, func(s control.PastState) bool { return s.Name == spec.Name }) {
			wanted = append(wanted, control.PastState{Name: spec.Name})
		}
	}
	for _, s := range wanted {
		now, exists, err := t.States.Value(r.address, s.Name)
		switch {
		case err != nil:
			return nil, err
		case exists && mapstate.IsType(now.Type): // It has become one since, and no revert could bring its entries back.
			return nil, cannotRevert(s.Name, control.MapDoubt)
		case s.Value == nil && exists:
			changes = append(changes, protocol.Mutation{Name: s.Name, Delete: true})
		case s.Value == nil, exists && now.Type == s.Value.Type && bytes.Equal(now.Bytes, s.Value.Bytes) && r.wasAlive(s.Name) && !r.hides(s.Name):
		default:
			if err := r.check(t, &s, now.Type); err != nil {
				return nil, fmt.Errorf("%w: state %q cannot be brought back: %w", control.ErrInvalid, s.Name, err)
			}
			changes = append(changes, protocol.Mutation{Name: s.Name, Type: s.Value.Type, Value: append([]byte{}, s.Value.Bytes...)})
		}
	}
	return changes, nil
}

func (r *reverting) hides(name string) bool { return r.Masks != nil && r.Masks(name) }

// wasAlive tells a value from one that has expired and is still stored.
func (r *reverting) wasAlive(name string) bool {
	return slices.ContainsFunc(r.today, func(v control.StateValue) bool { return v.Name == name })
}

// check says why a value cannot be written. What a function declares is not known until it is called: then the stored type has to do.
func (r *reverting) check(t *task.Task, s *control.PastState, stored string) error {
	a, v := r.address, s.Value
	declared := slices.ContainsFunc(t.Registry.States(a.Type), func(spec protocol.StateSpec) bool { return spec.Name == s.Name })
	if !declared && stored != "" && stored != v.Type {
		return fmt.Errorf("it had type %s, and has type %s now", v.Type, stored)
	}
	return t.States.CheckValue(a, s.Name, v.Type)
}

// sentence says what is done, and what is not certain about it.
func (r *reverting) sentence(changes []protocol.Mutation) string {
	var parts []string
	for _, m := range changes {
		verb := "set"
		if m.Delete {
			verb = "deleted"
		}
		parts = append(parts, fmt.Sprintf("%s %q", verb, m.Name))
	}
	for _, name := range r.States {
		if !slices.ContainsFunc(changes, func(m protocol.Mutation) bool { return m.Name == name }) {
			parts = append(parts, fmt.Sprintf("%q is as it was", name))
		}
	}
	text := fmt.Sprintf("reverted the state of %s to %s: %s", r.address, exactly(r.to), strings.Join(parts, ", "))
	switch {
	case len(r.States) > 0 && len(changes) > 0:
		text = fmt.Sprintf("reverted only the named states of %s to %s: %s", r.address, exactly(r.to), strings.Join(parts, ", "))
	case len(r.States) > 0:
		text = fmt.Sprintf("left the state of %s alone: %s at %s", r.address, strings.Join(parts, ", "), exactly(r.to))
	case len(changes) == 0:
		text = fmt.Sprintf("left the state of %s alone, which is as it was at %s", r.address, exactly(r.to))
	}
	if slices.ContainsFunc(changes, r.isJournal) {
		text += "; " + workflow.RevertWarning
	}
	for _, s := range r.past {
		if s.Doubt != "" {
			text += fmt.Sprintf("; %q is not certain (%s)", s.Name, s.Doubt)
		}
	}
	return text
}

// isJournal reports whether a change writes or deletes the journal of a workflow.
func (r *reverting) isJournal(m protocol.Mutation) bool {
	return m.Type == workflow.JournalType ||
		slices.ContainsFunc(r.today, func(v control.StateValue) bool { return v.Name == m.Name && v.Value.Type == workflow.JournalType })
}

func exactly(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
