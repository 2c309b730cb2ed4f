package task

import (
	"hash/maphash"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Senders returns the index of delayed messages for one search. A task that was never asked keeps none.
func (t *Task) Senders() *state.Senders {
	if t.senders == nil {
		t.senders = state.NewSenders(t.Store.Scan)
	}
	return t.senders
}

// indexSenders notes rows that have reached the store.
func (t *Task) indexSenders(rows []state.Row) {
	if t.senders != nil && !t.senders.Note(rows) {
		t.senders, t.sent.tooMany = nil, false
	}
	for i := 0; t.sent.refs != nil && i < len(rows); i++ {
		if rows[i].Key[0] == state.KindTimer {
			_ = t.sent.note(rows[i].Key, rows[i].Value) // the task has written the row
			t.sent.limit(t.limits.sent)
		}
	}
}

// sentIndex has the places of all committed delayed messages, by the hashes of their senders. A task
// keeps it once it forgets addresses. Senders needs far less memory, but scans the store, where a
// few timers may lie among any number of deleted ones.
type sentIndex struct {
	refs    map[uint64][]delayRef // nil: there is no index
	senders map[delayRef]uint64
	tooMany bool // Senders serves instead, until half of its messages are gone
}

// note takes the row of a delayed message, or its deletion.
func (x *sentIndex) note(key, row []byte) error {
	fireAt, seq, err := state.ParseTimerKey(key)
	ref := delayRef{fireAt, seq}
	switch hash, known := x.senders[ref]; {
	case err != nil:
	case row != nil && !known:
		var sender []byte
		sender, err = state.TimerSender(row)
		hash = maphash.Bytes(keySeed, sender)
		x.senders[ref], x.refs[hash] = hash, append(x.refs[hash], ref)
	case row == nil && known:
		refs := x.refs[hash]
		refs[slices.Index(refs, ref)] = refs[0] // Mostly it is the first one.
		x.refs[hash] = refs[1:]
		if len(refs) == 1 {
			delete(x.refs, hash)
		}
		delete(x.senders, ref)
	}
	return err
}

func (x *sentIndex) limit(most int) {
	if len(x.senders) > most {
		*x = sentIndex{tooMany: true}
	}
}

// sentKeys returns keys among which are those of all committed delayed messages of an id.
func (t *Task) sentKeys(id string) (keys [][]byte, err error) {
	if t.sent.refs == nil && !t.sent.tooMany {
		x := sentIndex{refs: map[uint64][]delayRef{}, senders: map[delayRef]uint64{}}
		from, to := state.KindRange(state.KindTimer)
		if err := t.Store.Scan(from, to, t.limits.sent+1, x.note); err != nil {
			return nil, err
		}
		x.limit(t.limits.sent)
		t.sent = x
	}
	if t.sent.tooMany {
		return t.Senders().Keys(id)
	}
	for _, ref := range t.sent.refs[maphash.String(keySeed, id)] {
		keys = append(keys, ref.key())
	}
	return keys, nil
}
