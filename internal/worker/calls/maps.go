package calls

import (
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// A request with guesses should take at most a share of the endpoint's time-outs. longestWithGuesses
// stands for the time-outs of proxies, which the worker does not know.
const (
	shareOfTimeout     = 4
	longestWithGuesses = 5 * time.Second
)

// noteMapPace learns from a request that has ended how many messages guesses may keep together. A
// request without effects may not have run all its messages, so it counts only if it was too slow.
func (c *Call) noteMapPace() {
	pace := c.Pace()
	if pace == nil {
		return
	}
	allowed := longestWithGuesses
	for _, timeout := range []time.Duration{c.Spec.Transport.Call, c.Spec.Transport.Read} {
		if timeout > 0 {
			allowed = min(allowed, timeout/shareOfTimeout)
		}
	}
	if took := c.Ended.Sub(c.Started); c.Err == nil && !c.Answer.Incomplete || took > allowed && c.IsSpeculative() {
		pace.Note(c.Messages(), took, allowed, c.Ended)
	}
}

// noteRound tells a call without effects what its next round has to read, if it gets one.
func (c *Call) noteRound() {
	switch {
	case c.Asks() && len(c.Answer.Missing) == 0 && len(c.Answer.Wanted) > 0:
		if err := c.Want(c.Answer.Wanted); err != nil {
			c.Err = fmt.Errorf("%w: %w", ErrRefused, err)
		}
	case c.Widened(): // EndWide replaces it by the narrow call.
	case c.ToCanary(): // It gets one attempt, or a second one would hide its failures. The old version then does not guess.
	case c.HasSurplus() && errors.Is(c.Err, invoker.ErrTooLarge): // Unread entries must not fail a message at a proxy's limit either.
		c.Err, c.Reads.Replaced = mapstate.ErrTooManyBytes, true
	case c.IsSpeculative() && mayBeDueToRequest(c.Err):
		c.Err, c.Reads.Replaced = states.ErrWithdrawn, true
	}
}

// Withdraws tells the invoker that noteRound or EndWide will replace a failed request by a smaller one.
func (q *inquiry) Withdraws(failure *invoker.Error) bool {
	if q.Widened() {
		return mayBeDueToWidth(failure)
	}
	return q.IsSpeculative() && !q.ToCanary() && mayBeDueToRequest(failure)
}

// mayBeDueToRequest leaves out only the failures with another known cause. Servers refuse a large
// request with all kinds of statuses, or close the connection, or stop reading.
func mayBeDueToRequest(err error) bool {
	failure, is := errors.AsType[*invoker.Error](err)
	if !is {
		return false
	}
	switch failure.Kind {
	case invoker.KindURL, invoker.KindConnect, invoker.KindConnectTimeout, invoker.KindTLS, invoker.KindLogin,
		invoker.KindCancelled, invoker.KindInvalidMessage:
		return false
	}
	return !failure.TooMany
}

// checkChanges parses a mutation that changes a map, and returns the bytes of its rows' keys.
func (c *Calls) checkChanges(a *Call, mutation int) (keyBytes int, err error) {
	m := &a.Effects.Mutations[mutation]
	changes, err := mapstate.ParseChanges(m.Value)
	if err != nil {
		return 0, fmt.Errorf("map %q: %w", m.Name, err)
	}
	if a.Effects.Changes == nil {
		a.Effects.Changes = map[int]*mapstate.Changes{}
	}
	a.Effects.Changes[mutation] = &changes
	return len(changes.Entries) * state.EntryKeyBytes(a.Target, m.Name), a.entryPayloads(mutation, func(p payload) error {
		if len(p.bytes)+p.overhead > c.Sizes.Largest() {
			return fmt.Errorf("an entry of map %q has %d bytes, the changelog allows %d per record: divide it among several entries",
				m.Name, len(p.bytes), c.Sizes.Largest())
		}
		return nil
	})
}

// entryPayloads is payloads for a mutation that changes a map.
func (a *Call) entryPayloads(mutation int, visit func(payload) error) error {
	name := a.Effects.Mutations[mutation].Name
	overhead := state.EntryKeyBytes(a.Target, name) + recordsize.RowOverhead
	for _, e := range a.Effects.Changes[mutation].Entries {
		if err := visit(payload{"an entry of map", name, e.Value, overhead}); err != nil {
			return err
		}
	}
	return nil
}
