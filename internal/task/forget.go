package task

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Forgetting an address deletes its states, whether they are declared or not, and the delayed
// messages that it has sent to itself. It has no rows of its own, so standbys, backups and older
// workers need to know nothing of it. Maps are cleared, which leaves their entries to the sweep.

// Remembered is what forgetting an address deletes. It is valid until the task's rows change.
type Remembered struct {
	// States are the names of the states, sorted. Expired ones are among them.
	States []string

	address protocol.Address
	keys    [][]byte // of values and of their expiry rows
	timers  []delayedMessage
}

// Timers counts the delayed messages.
func (r *Remembered) Timers() int { return len(r.timers) }

// Remembered finds the rows of an address, also those that are not committed yet.
func (t *Task) Remembered(a protocol.Address) (r Remembered, err error) {
	r.address = a
	keys, err := t.candidateKeys(a)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = t.remember(&r, a, []byte(keys[i]))
	}
	if err != nil {
		return Remembered{}, fmt.Errorf("partition %d: find the rows of %s: %w", t.Partition, a, err)
	}
	slices.Sort(r.States)
	return r, nil
}

// Forget deletes the rows that Remembered has found. For an operator, the address must not be busy.
func (t *Task) Forget(r Remembered) error {
	for _, name := range r.States {
		t.releaseEntries(r.address, name)
	}
	for _, key := range r.keys {
		t.put(key, nil)
	}
	for i := range r.timers {
		if err := t.deleteDelayed(&r.timers[i]); err != nil {
			return err
		}
		t.wakeBehind(r.timers[i].ref)
	}
	return nil
}

// forgetTarget forgets the address of a call, before the mutations of its answer are applied.
func (t *Task) forgetTarget(c *Call) error {
	r, err := t.Remembered(c.Target)
	if err != nil {
		return err
	}
	for i := range c.states { // or restamp would give them expiry rows again
		c.states[i].present, c.states[i].expired = false, false
	}
	t.Registry.ExpectForgetting()
	if t.FiredBeforeForget != nil && c.hasLaterTimer() {
		t.FiredBeforeForget(c.Target)
	}
	return t.Forget(r)
}

// hasLaterTimer reports whether a call, or the front of its queue, has an own timer that was due well
// after the call's first message. The answer does not say which of its messages has forgotten.
func (c *Call) hasLaterTimer() bool {
	q, first := c.Queue, c.first
	if q.head[0].wasDelayed() {
		first = q.head[0].date()
	}
	return slices.ContainsFunc(q.head[:min(len(q.head), q.taken()+shortQueue)], func(m message) bool {
		return m.wasDelayed() && m.date()-first > Precision && m.isFrom(c.Target)
	})
}

// candidateKeys returns the keys that may belong to an address, sorted. Their rows may be deleted
// already, or belong to another function with the same id.
func (t *Task) candidateKeys(a protocol.Address) ([]string, error) {
	keys := map[string]bool{}
	add := func(key, _ []byte) error {
		keys[string(key)] = true
		return nil
	}
	for _, kind := range []byte{state.KindValue, state.KindExpiry} {
		if kind == state.KindExpiry && !t.hasStamps(a.Type) {
			continue
		}
		from, to := state.PrefixRange(addressPrefix(kind, a))
		if err := t.Store.Scan(from, to, 0, add); err != nil {
			return nil, err
		}
	}
	sent, err := t.sentKeys(a.ID)
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Concat(sent, t.committing.keysOf(a.ID), t.collecting.keysOf(a.ID)) {
		keys[string(key)] = true
	}
	return slices.Sorted(maps.Keys(keys)), nil
}

// addressPrefix begins the keys of the values of an address, or those of their expiry rows.
func addressPrefix(kind byte, a protocol.Address) []byte {
	prefix := state.ValuePrefix(a)
	prefix[0] = kind
	return prefix
}

// remember adds the row of a candidate key to r, if the row exists and belongs to the address.
func (t *Task) remember(r *Remembered, a protocol.Address, key []byte) error {
	if row, known := t.overlay.get(key); known && row == nil {
		return nil
	}
	if key[0] == state.KindTimer {
		fireAt, seq, err := state.ParseTimerKey(key)
		if err != nil {
			return err
		}
		m, live, err := t.readDelayed(delayRef{fireAt, seq})
		if live && m.isOwnOf(a) && !IsWaitingMessage(fireAt, &m.Timer) {
			r.timers = append(r.timers, delayedMessage{Timer: state.Timer{Sender: a.ID, Token: m.Token}, ref: m.ref}) // The payload may be large.
		}
		return err
	}
	if !bytes.HasPrefix(key, addressPrefix(key[0], a)) {
		return nil
	}
	r.keys = append(r.keys, key)
	if key[0] == state.KindExpiry {
		return nil
	}
	_, name, err := state.ParseValueKey(key)
	r.States = append(r.States, name)
	return err
}

// isOwnOf reports whether an address has sent the message to itself.
func (m *delayedMessage) isOwnOf(a protocol.Address) bool {
	return m.message.Target == a && isFrom(a, m.message.Invocation)
}

func isFrom(a protocol.Address, invocation []byte) bool {
	caller, _, _ := protocol.ParseInvocation(invocation) // what cannot be read has no caller
	return caller != nil && *caller == a
}

// keysByID finds the states and delayed messages of an id in a layer. Only a search extends the
// index, so transactions that forget no address do not pay for it.
type keysByID struct {
	keys    map[string][][]byte
	indexed int // rows of the layer
}

func (l *layer) keysOf(id string) [][]byte {
	x := &l.byID
	if x.keys == nil {
		x.keys = map[string][][]byte{}
	}
	for _, row := range l.rows[x.indexed:] {
		if owner, has := idOfRow(row); has {
			x.keys[owner] = append(x.keys[owner], row.Key)
		}
	}
	x.indexed = len(l.rows)
	return x.keys[id]
}

// idOfRow returns the id of a state's row, or the sender of a delayed message. A deleted state
// counts, because it can be written again under the same key.
func idOfRow(row state.Row) (id string, has bool) {
	switch kind := row.Key[0]; {
	case kind == state.KindValue && !state.IsEntryKey(row.Key):
		a, _, err := state.ParseValueKey(row.Key)
		return a.ID, err == nil
	case kind == state.KindExpiry:
		a, _, err := state.ParseExpiryKey(row.Key)
		return a.ID, err == nil
	case kind == state.KindTimer && row.Value != nil:
		sender, err := state.TimerSender(row.Value)
		return string(sender), err == nil
	}
	return "", false
}
