package timers

import (
	"hash/maphash"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

var keySeed = maphash.MakeSeed()

// Senders returns the index of timers for one search. A task that was never asked keeps none.
func (s *Service) Senders() *state.Senders {
	if s.senders == nil {
		s.senders = state.NewSenders(s.rows.Store.Scan)
	}
	return s.senders
}

// Committed notes rows that have reached the store.
func (s *Service) Committed(rows []state.Row) {
	if s.senders != nil && !s.senders.Note(rows) {
		s.senders, s.sent.tooMany = nil, false
	}
	for i := 0; s.sent.refs != nil && i < len(rows); i++ {
		if rows[i].Key[0] == state.KindTimer {
			_ = s.sent.note(rows[i].Key, rows[i].Value) // the task has written the row
			s.sent.limit(s.limits.Indexed)
		}
	}
}

// sentIndex has the places of all committed timers, by the hashes of their senders. A task
// keeps it once it forgets addresses. Senders needs far less memory, but scans the store, where a
// few timers may lie among any number of deleted ones.
type sentIndex struct {
	refs    map[uint64][]Ref // nil: there is no index
	senders map[Ref]uint64
	tooMany bool // Senders serves instead, until half of its messages are gone
}

// note takes the row of a timer, or its deletion.
func (x *sentIndex) note(key, row []byte) error {
	ref, err := parseRef(key)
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

// sentKeys returns keys among which are those of all committed timers of an id.
func (s *Service) sentKeys(id string) (keys [][]byte, err error) {
	if s.sent.refs == nil && !s.sent.tooMany {
		x := sentIndex{refs: map[uint64][]Ref{}, senders: map[Ref]uint64{}}
		from, to := state.KindRange(state.KindTimer)
		if err := s.rows.Store.Scan(from, to, s.limits.Indexed+1, x.note); err != nil {
			return nil, err
		}
		x.limit(s.limits.Indexed)
		s.sent = x
	}
	if s.sent.tooMany {
		return s.Senders().Keys(id)
	}
	for _, ref := range s.sent.refs[maphash.String(keySeed, id)] {
		keys = append(keys, ref.key())
	}
	return keys, nil
}
