package statefun

import (
	"context"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/mapcache"
)

// WithPrefetch returns a State to declare in place of the map. Before a remote function runs, reads
// is called for each message of the batch, and returns the keys and ranges that the message will read.
// The whole batch then needs one further request, instead of one for each read.
//
// Its Context tells the instance, the caller and the times. For state and effects, that Context is
// like one whose function has returned: see [ErrOver].
//
// If reads is wrong or panics, the call only takes longer. It is called for many instances at once.
// Package embedded never calls it.
func (m *MapSpec[K, V]) WithPrefetch(reads func(ctx *Context, m Message) ([]K, []Range)) State {
	declared, details := *m, *m.state.asMap
	declared.state.asMap = &details
	details.nilPrefetch = reads == nil
	// A key or range that is refused here fails its own message, when the function reads it.
	details.prefetch = func(ctx *Context, message Message, read *mapstate.Read) {
		keys, ranges := reads(ctx, message)
		for _, key := range keys {
			if text, err := m.keys.Encode(key); err == nil {
				read.Keys = append(read.Keys, text)
			}
		}
		for _, r := range ranges {
			if asked, err := m.encodeRange(r); err == nil {
				read.Ranges = append(read.Ranges, asked)
			}
		}
	}
	return &declared
}

// prefetch wants the entries that the batch will read, and that the request lacks.
func (c *call) prefetch(parent context.Context) {
	w := c.work
	if w.lent || !w.isFirstRound() {
		return
	}
	for _, s := range w.function.prefetched {
		sent := w.cell(s.name)
		if sent.typename != s.asMap.viewType {
			continue
		}
		read := c.expectedRead(parent, s)
		read.Keys, read.Ranges = sent.entries.Unknown(read.Keys), unknownRanges(sent.entries, read.Ranges)
		if len(read.Keys)+len(read.Ranges) > 0 {
			w.wanted.Reads = append(w.wanted.Reads, read)
		}
	}
}

// isFirstRound opens the views, and reports whether all say that the call has not asked before.
func (r *request) isFirstRound() bool {
	for i := range r.cells {
		if c := &r.cells[i]; mapstate.IsViewType(c.typename) && (c.openView() != nil || c.entries.Asked) {
			return false
		}
	}
	return true
}

// noTurn is the turn of the Context of a prefetch. It never comes, so a prefetch can have no effect.
const noTurn = over - 1

// expectedRead calls the prefetch of a map for each message. It logs the first panic.
func (c *call) expectedRead(parent context.Context, s *stateSpec) mapstate.Read {
	read, logged := mapstate.Read{Map: s.name}, false
	add := func(from *invocation) {
		defer func() {
			if value := recover(); value != nil && !logged {
				logged = true
				c.logger.Warn("a prefetch has panicked, so the call may need further requests",
					"address", c.self.String(), "state", s.name, "error", fmt.Sprintf("%v (%s)", value, placeOfPanic()))
			}
		}()
		s.asMap.prefetch(&Context{parent: parent, call: c, turn: noTurn, invocation: from.encoded}, from.message, &read)
	}
	for i := range c.work.invocations {
		add(&c.work.invocations[i])
	}
	return read
}

// unknownRanges returns the parts of ranges that must be read, each once.
func unknownRanges(entries *mapcache.Cache, ranges []mapstate.Range) (unknown []mapstate.Range) {
	seen := map[mapstate.Range]bool{}
	for _, r := range ranges {
		if _, rest := entries.Range(nil, r); rest.Limit > 0 && !seen[rest] {
			seen[rest] = true
			unknown = append(unknown, rest)
		}
	}
	return unknown
}
