package states

import (
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
)

// MapReads is what a call keeps of its maps. It is nil for a function without maps.
type MapReads struct {
	mapstate.Rounds
	// Replaced says that a request has failed, and that a smaller one has taken its place.
	Replaced bool

	maps  []*calledMap
	began time.Time // of the first round

	asked     bool       // The function has asked for entries, perhaps before the call began anew.
	cutBehind int        // the number of messages with which the last answer wants to be called again
	direct    bool       // The function reads without rounds, so a guess would save nothing.
	avoidable *calledMap // the map that the last answer wants, if a prefetch could have saved that round
}

// calledMap is a map in one round.
type calledMap struct {
	name, typename string
	source         mapSource
	usage          *mapUsage
	views          []mapstate.View // that of the request, and those of direct reads
}

func (r *MapReads) find(name string) *calledMap {
	for i := 0; r != nil && i < len(r.maps); i++ {
		if r.maps[i].name == name {
			return r.maps[i]
		}
	}
	return nil
}

// Began is when the first round of a call began. Started is of the round at hand.
func (b *Batch) Began() time.Time {
	if b.Reads != nil {
		return b.Reads.began
	}
	return b.Started
}

// attachMap is Attach for a state that is a map.
func (st *Backend) attachMap(b *Batch, spec *protocol.StateSpec) *calledMap {
	if b.Reads == nil {
		b.Reads = &MapReads{Rounds: mapstate.Rounds{Cautious: b.Retry || b.Returned}, began: b.Started}
	}
	if spec.Mode != protocol.ExpireNone {
		st.expiry.note(b.Target.Type, true)
	}
	m := &calledMap{name: spec.Name, typename: spec.Type, source: st.sourceOf(mapName{b.Target, spec.Name})}
	m.usage = st.registryOf(b).usageOf(b.Target.Type, spec)
	b.Reads.maps = append(b.Reads.maps, m)
	return m
}

// completeMap reads the entries that were wanted or are guessed of a map, once its head is known.
func (b *Batch) completeMap(k *known, now time.Time) error {
	if head, exists := state.MapOf(b.Target, k.spec.Name, k.value); exists {
		k.asMap.source.open(head, b.Expiry.Of(&k.spec, now), time.UnixMilli(b.First))
	}
	_, err := b.readMap(k.asMap, func(s mapstate.Source) (mapstate.View, error) {
		wanted, err := b.Reads.View(s, k.spec.Name)
		if err != nil {
			return wanted, err
		}
		return b.withGuesses(k.asMap, b.withTail(k.asMap, wanted)), nil
	})
	return err
}

// withTail tells a batch where a map of windows ends. A new window is usually later than all stored
// ones, and to ask for it the function would have to get all messages of the batch a second time.
func (b *Batch) withTail(m *calledMap, wanted mapstate.View) mapstate.View {
	if _, entryType := mapstate.SplitType(m.typename); len(b.Inputs) < 2 || entryType != windowtimer.EntryType {
		return wanted
	}
	return mapstate.Join(wanted, mapstate.View{Covered: []mapstate.Span{m.source.tail()}})
}

// errExpiresWithin says that an entry exists for the first message of a batch, and has expired for a
// later one.
var errExpiresWithin = errors.New("an entry expires between two messages of the batch")

func (b *Batch) readMap(m *calledMap, read func(mapstate.Source) (mapstate.View, error)) (v mapstate.View, err error) {
	if m.source.keys == "" {
		v.Covered = []mapstate.Span{mapstate.All}
	} else if v, err = read(&m.source); err != nil {
		return v, err
	}
	if _, within := b.expiryWithin(m); within {
		return v, errExpiresWithin
	}
	m.views = append(m.views, v)
	return v, nil
}

// expiryWithin returns the time before which the batch has to end for the entries that were read.
func (b *Batch) expiryWithin(m *calledMap) (millis int64, is bool) {
	at := m.source.nextExpiry
	millis = max(at.UnixMilli(), b.First+eventtime.Precision+1)
	return millis, !b.Expiry.ByClock && !at.IsZero() && millis <= b.Latest
}

// mapValue returns a map as a request has it.
func (b *Batch) mapValue(m *calledMap) protocol.StateValue {
	v := mapstate.Join(m.views...)
	v.Asked = b.Reads.Asked()
	return protocol.StateValue{Name: m.name, Type: mapstate.ViewTypeOf(m.typename), Value: v.Append([]byte{}), Present: true}
}

// ReadMap is protocol.MapReader's. After a refusal the function wants the same entries, and Complete
// then reports the cause.
func (b *Batch) ReadMap(read mapstate.Read) (v mapstate.View, ok bool) {
	m := b.Reads.find(read.Map)
	if m == nil {
		return v, false
	}
	b.Reads.direct = true
	b.Reads.Add(read)
	v, err := b.readMap(m, func(s mapstate.Source) (mapstate.View, error) { return b.Reads.Read(s, &read) })
	return v, err == nil
}

// Want takes the encoded reads with which the function has answered. It may run beside the loop.
func (b *Batch) Want(encoded []byte) error {
	w, err := mapstate.ParseWanted(encoded)
	switch {
	case err != nil:
		return fmt.Errorf("the entries that the function asks for: %w", err)
	case len(w.Reads) == 0 || w.Messages > len(b.Inputs):
		return fmt.Errorf("the function asks for entries of %d maps for message %d of %d", len(w.Reads), w.Messages, len(b.Inputs))
	}
	r := b.Reads
	for _, read := range w.Reads {
		if r.find(read.Map) == nil {
			return fmt.Errorf("the function asks for entries of %q, which it has not declared as a map", read.Map)
		}
	}
	r.asked = true
	b.learn(&w)
	r.cutBehind, err = r.Want(w, len(b.Inputs))
	return err
}

// HasSurplus reports whether the request has entries that perhaps no message reads.
func (b *Batch) HasSurplus() bool { return b.Reads != nil && b.Reads.HasSurplus() }

// IsSpeculative reports whether guesses or a whole map may make the request fail.
func (b *Batch) IsSpeculative() bool { return b.Reads != nil && b.Reads.IsSpeculative() }

// ErrWithdrawn replaces the error of a speculative request. The call begins anew, and does not speculate.
var ErrWithdrawn = errors.New("a request with entries that the function has not asked for has failed")

// NeedsRound reports whether a call that has ended with err, which may be nil, is to be made once
// more for the sake of its maps. That is no failure, and counts as no attempt.
func (b *Batch) NeedsRound(err error) bool {
	switch r := b.Reads; {
	case r == nil:
		return false
	case err == nil:
		return r.cutBehind > 0
	}
	return errors.Is(err, errExpiresWithin) || errors.Is(err, ErrWithdrawn) || b.Reads.CanShrink(err, len(b.Inputs))
}

// PlanRound returns how many messages the next round of a call has that NeedsRound. CountBefore
// returns the index of the first message that is not earlier than a time.
func (b *Batch) PlanRound(err error, countBefore func(millis int64) int) int {
	r, messages := b.Reads, len(b.Inputs)
	switch {
	case err == nil:
		messages = r.cutBehind
	case errors.Is(err, ErrWithdrawn):
		r.Rounds, r.asked = mapstate.Rounds{Cautious: true}, true // With asked, the caution outlasts a rate limit.
	case errors.Is(err, errExpiresWithin):
		r.Prefetched = true // what the later messages have wanted stays
		for _, m := range r.maps {
			if at, within := b.expiryWithin(m); within {
				messages = min(messages, countBefore(at))
			}
		}
	default:
		messages = r.Shrink(messages)
	}
	return messages
}

// endRound forgets what a round has read, and keeps what was wanted.
func (r *MapReads) endRound() {
	r.maps, r.cutBehind, r.avoidable = nil, 0, nil
	r.BeginRequest()
}

// HasAsked reports whether the function has asked for entries. The reads may be nil.
func (r *MapReads) HasAsked() bool { return r != nil && r.asked }

// Wanted returns reads with only what the function has asked for, with which a later call can go on.
func (r *MapReads) Wanted() *MapReads { return &MapReads{Rounds: r.Rounds, asked: true} }

// ResumeReads gives a new batch the result of Wanted, before Attach.
func (b *Batch) ResumeReads(r *MapReads) { b.Reads, r.began = r, b.Started }
