package task

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// mapReads is what a call keeps of its maps. It is nil for a function without maps.
type mapReads struct {
	mapstate.Rounds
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

func (r *mapReads) find(name string) *calledMap {
	for i := 0; r != nil && i < len(r.maps); i++ {
		if r.maps[i].name == name {
			return r.maps[i]
		}
	}
	return nil
}

// Began is when the first round of a call began. Started is of the round at hand.
func (c *Call) Began() time.Time {
	if c.reads != nil {
		return c.reads.began
	}
	return c.Started
}

// attachMap is attach for a state that is a map.
func (t *Task) attachMap(c *Call, spec *protocol.StateSpec) *calledMap {
	if c.reads == nil {
		c.reads = &mapReads{Rounds: mapstate.Rounds{Cautious: c.Retry || c.after == returned}, began: c.Started}
	}
	if spec.Mode != protocol.ExpireNone {
		t.expiry.note(c.Target.Type, true)
	}
	m := &calledMap{name: spec.Name, typename: spec.Type, source: t.sourceOf(mapName{c.Target, spec.Name})}
	m.usage = t.registryOf(c).usageOf(c.Target.Type, spec)
	c.reads.maps = append(c.reads.maps, m)
	return m
}

// completeMap reads the entries that were wanted or are guessed of a map, once its head is known.
func (c *Call) completeMap(k *known, now time.Time) error {
	if head, exists := state.MapOf(c.Target, k.spec.Name, k.value); exists {
		k.asMap.source.open(head, c.judgedAt(&k.spec, now), time.UnixMilli(c.first))
	}
	_, err := c.readMap(k.asMap, func(s mapstate.Source) (mapstate.View, error) {
		wanted, err := c.reads.View(s, k.spec.Name)
		if err != nil {
			return wanted, err
		}
		return c.withGuesses(k.asMap, wanted), nil
	})
	return err
}

// errExpiresWithin says that an entry exists for the first message of a batch, and has expired for a
// later one.
var errExpiresWithin = errors.New("an entry expires between two messages of the batch")

func (c *Call) readMap(m *calledMap, read func(mapstate.Source) (mapstate.View, error)) (v mapstate.View, err error) {
	if m.source.keys == "" {
		v.Covered = []mapstate.Span{mapstate.All}
	} else if v, err = read(&m.source); err != nil {
		return v, err
	}
	if _, within := c.expiryWithin(m); within {
		return v, errExpiresWithin
	}
	m.views = append(m.views, v)
	return v, nil
}

// expiryWithin returns the time before which the batch has to end for the entries that were read.
func (c *Call) expiryWithin(m *calledMap) (millis int64, is bool) {
	at := m.source.nextExpiry
	millis = max(at.UnixMilli(), c.first+Precision+1)
	return millis, c.gated && !at.IsZero() && millis <= c.latest
}

// mapValue returns a map as a request has it.
func (c *Call) mapValue(m *calledMap) protocol.StateValue {
	v := mapstate.Join(m.views...)
	v.Asked = c.reads.Asked()
	return protocol.StateValue{Name: m.name, Type: mapstate.ViewTypeOf(m.typename), Value: v.Append([]byte{}), Present: true}
}

// ReadMap is protocol.MapReader's. After a refusal the function wants the same entries, and Complete
// then reports the cause.
func (c *Call) ReadMap(read mapstate.Read) (v mapstate.View, ok bool) {
	m := c.reads.find(read.Map)
	if m == nil {
		return v, false
	}
	c.reads.direct = true
	c.reads.Add(read)
	v, err := c.readMap(m, func(s mapstate.Source) (mapstate.View, error) { return c.reads.Read(s, &read) })
	return v, err == nil
}

// Want takes the encoded reads with which the function has answered. It may run beside the loop.
func (c *Call) Want(encoded []byte) error {
	w, err := mapstate.ParseWanted(encoded)
	switch {
	case err != nil:
		return fmt.Errorf("the entries that the function asks for: %w", err)
	case len(w.Reads) == 0 || w.Messages > len(c.messages):
		return fmt.Errorf("the function asks for entries of %d maps for message %d of %d", len(w.Reads), w.Messages, len(c.messages))
	}
	r := c.reads
	for _, read := range w.Reads {
		if r.find(read.Map) == nil {
			return fmt.Errorf("the function asks for entries of %q, which it has not declared as a map", read.Map)
		}
	}
	r.asked = true
	c.learn(&w)
	r.cutBehind, err = r.Want(w, len(c.messages))
	return err
}

// HasSurplus reports whether the request has entries that perhaps no message reads.
func (c *Call) HasSurplus() bool { return c.reads != nil && c.reads.HasSurplus() }

// IsSpeculative reports whether guesses or a whole map may make the request fail.
func (c *Call) IsSpeculative() bool { return c.reads != nil && c.reads.IsSpeculative() }

// ErrWithdrawn replaces the error of a speculative request. The call begins anew, and does not speculate.
var ErrWithdrawn = errors.New("a request with entries that the function has not asked for has failed")

// NeedsRound reports whether a call that has ended with err, which may be nil, is to be made once
// more for the sake of its maps. That is no failure, and counts as no attempt.
func (c *Call) NeedsRound(err error) bool {
	switch r := c.reads; {
	case r == nil:
		return false
	case err == nil:
		return r.cutBehind > 0
	}
	return errors.Is(err, errExpiresWithin) || errors.Is(err, ErrWithdrawn) || c.reads.CanShrink(err, len(c.messages))
}

// NextRound prepares a call that NeedsRound.
func (c *Call) NextRound(err error) {
	r, messages := c.reads, len(c.messages)
	switch {
	case err == nil:
		messages = r.cutBehind
	case errors.Is(err, ErrWithdrawn):
		r.Rounds, r.asked = mapstate.Rounds{Cautious: true}, true // With asked, the caution outlasts a rate limit.
	case errors.Is(err, errExpiresWithin):
		r.Prefetched = true // what the later messages have wanted stays
		for _, m := range r.maps {
			if at, within := c.expiryWithin(m); within {
				messages = min(messages, slices.IndexFunc(c.Queue.head, func(m message) bool { return m.time >= at }))
			}
		}
	default:
		messages = r.Shrink(messages)
	}
	if messages < len(c.messages) {
		c.keep(messages)
		c.Queue.batchLimit = int32(messages) // or each message of a backlog would be sent with all that follow it
	}
	c.Task.attach(c)
}

// endRound forgets what a round has read, and keeps what was wanted.
func (r *mapReads) endRound() {
	r.maps, r.cutBehind, r.avoidable = nil, 0, nil
	r.BeginRequest()
}
