package timers

import (
	"fmt"
	"hash/fnv"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A held message was sent without a delay, and has to wait for its time: behind a barrier, or because
// the reorder buffer is full. It becomes a timer of its receiver, with its own time as the date. So it
// lies on disk, outlasts a crash, fills no limit that could stop the reading, and fires in the order of
// the dates. A worker of 0.9.0 that takes the partition over fires the row like any other.
//
// All held messages of one sender for one address have the same token, whose row leads to the last of
// them. That keeps the sender's order without any memory.

const (
	heldToken      = "statefun.behind/"
	heldTimerToken = heldToken + "timer/"
)

// IsHeldMessage reports whether the row of a timer has a held message.
func IsHeldMessage(row *state.Timer) bool { return strings.HasPrefix(row.Token, heldToken) }

// A Sender names the messages for a function that must keep their order. Its value is stored.
type Sender string

// SenderOf returns the Sender of an address or a topic partition, given as some texts.
func SenderOf(to protocol.TypeName, from ...string) Sender {
	hash := fnv.New64a()
	for _, text := range append([]string{to.Namespace, to.Name}, from...) {
		_, _ = hash.Write(append([]byte(text), 0))
	}
	return Sender(heldToken + strconv.FormatUint(hash.Sum64(), 36))
}

// HeldMessages counts the held messages of a function.
func (s *Service) HeldMessages(fn protocol.TypeName) int { return s.heldMessages[fn] }

// HasHeldMessages reports whether any function has one.
func (s *Service) HasHeldMessages() bool { return len(s.heldMessages) > 0 }

// LastHeld returns the place of the last held message of a sender. If the store fails, the sender counts
// as having one, because waiting is safe. The next TakeDue meets the failure too.
func (s *Service) LastHeld(to protocol.Address, from Sender) (last Ref, found bool) {
	if s.heldMessages[to.Type] == 0 {
		return last, false
	}
	last, found, err := s.tokenRef(to.ID, string(from))
	return last, found || err != nil
}

// HoldMessage stores a message until a date, which must not lie before that of LastHeld.
func (s *Service) HoldMessage(e protocol.Envelope, from Sender, date int64) Ref {
	s.heldMessages[e.Target.Type]++
	return s.Add(date, state.Timer{Sender: e.Target.ID, Token: string(from), Envelope: protocol.AppendEnvelope(nil, e)})
}

// HoldTimer stores the timer of another id that has fired. It is a barrier until it fires here too.
func (s *Service) HoldTimer(e protocol.Envelope, date int64) {
	token := fmt.Sprint(heldTimerToken, s.rows.Seq())
	s.raise(&Timer{Timer: state.Timer{Token: token}, Ref: s.HoldMessage(e, Sender(token), date), Message: e}, date)
}

// isBarrier reports whether a row stands for a timer, and not for a message without a delay.
func isBarrier(row *state.Timer) bool {
	return !IsHeldMessage(row) || strings.HasPrefix(row.Token, heldTimerToken)
}

func (s *Service) countGone(m *Timer) {
	if fn := m.Message.Target.Type; IsHeldMessage(&m.Timer) {
		s.heldMessages[fn]--
		if s.heldMessages[fn] <= 0 {
			delete(s.heldMessages, fn)
		}
	}
}

// formerClock is by how many milliseconds the clock of a former owner may have been ahead.
const formerClock = 60_000

// CountHeld finds the held messages of the former owner. It must be called before the first
// message arrives. Only its first call reads the timers that are due, because no other row outlasts a rescale.
func (s *Service) CountHeld(nowMillis int64) error {
	if s.counted {
		return nil
	}
	s.counted = true
	return s.VisitStored(nowMillis+formerClock, func(m *Timer) error {
		if IsHeldMessage(&m.Timer) && !s.rows.IsDeleted(m.Ref.key()) {
			s.heldMessages[m.Message.Target.Type]++
			s.firstHeld = min(s.firstHeld, m.Ref.FireAt)
		}
		return nil
	})
}
