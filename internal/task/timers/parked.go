package timers

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
)

// A parked timer waits for the earlier messages of its address. One of those may cancel the timer, as
// a payment cancels a deadline. In the queue the timer would wait as long, but could not be cancelled.
//
// There are two rules, each with its own limit. By count, this package frees the timer, which joins
// the back of its queue (bycount.go). By time, the Order takes the timer to the front of its queue.

// Parked is a parked timer.
type Parked struct {
	Ref
	Time    int64    // its place among the messages of its address
	Message *Message // nil, unless it was sent without a delay
	after   int      // by count: the value of done at which it is free
}

// parking has the timers that are parked under one rule. It has cancelled timers until their turn.
type parking struct {
	lists  map[protocol.Address]*list // none is empty
	listOf map[Ref]*list              // for exactly the timers in lists
}

// list has the parked timers of one address, in the order in which they fire.
type list struct {
	address protocol.Address
	timers  []Parked
	countdown
}

// begin adds a list, into which the caller must insert a timer.
func (p *parking) begin(a protocol.Address) *list {
	if p.lists == nil {
		p.lists, p.listOf = map[protocol.Address]*list{}, map[Ref]*list{}
	}
	l := &list{address: a}
	p.lists[a] = l
	return l
}

func (p *parking) insert(l *list, i int, one Parked) {
	l.timers, p.listOf[one.Ref] = slices.Insert(l.timers, i, one), l
}

// remove is cheapest for the first timer.
func (p *parking) remove(l *list, one Parked) {
	copy(l.timers[1:], l.timers[:slices.Index(l.timers, one)])
	l.timers = l.timers[1:]
	delete(p.listOf, one.Ref)
	if len(l.timers) == 0 {
		delete(p.lists, l.address)
	}
}

func (p *parking) of(a protocol.Address) []Parked {
	if l := p.lists[a]; l != nil {
		return l.timers
	}
	return nil
}

// Park parks a timer by its time, until Unpark.
func (s *Service) Park(a protocol.Address, one Parked) {
	l := s.byTime.lists[a]
	if l == nil {
		a.ID = strings.Clone(a.ID) // it may share the memory of a record
		l = s.byTime.begin(a)
	}
	i, _ := slices.BinarySearchFunc(l.timers, one, func(a, b Parked) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.FireAt, b.FireAt), cmp.Compare(a.Seq, b.Seq))
	})
	s.byTime.insert(l, i, one)
}

// Unpark ends Park, and returns how many timers the address has left. The caller must delete the row.
func (s *Service) Unpark(one Parked) (left int) {
	l := s.byTime.listOf[one.Ref]
	s.byTime.remove(l, one)
	return len(l.timers)
}

// ParkedAt returns what Park has parked at an address, the earliest first, until the next change.
func (s *Service) ParkedAt(a protocol.Address) []Parked { return s.byTime.of(a) }

// IsParked reports whether Park has parked a timer.
func (s *Service) IsParked(ref Ref) bool { return s.byTime.listOf[ref] != nil }

// PlaceBefore returns the time of a timer among the messages of its address, if that is before the
// given time. The place is later than the timer's date if the date had passed when it was set.
func (s *Service) PlaceBefore(ref Ref, millis int64) (place int64, isBefore bool) {
	l := s.byTime.listOf[ref]
	if l == nil {
		return ref.FireAt, ref.FireAt < millis
	}
	for i := 0; i < len(l.timers) && l.timers[i].Time < millis; i++ {
		if l.timers[i].Ref == ref {
			return l.timers[i].Time, true
		}
	}
	return 0, false
}

// wakeBehind is called for a cancelled timer, for which its address may be waiting.
func (s *Service) wakeBehind(ref Ref) {
	if l := s.byTime.listOf[ref]; l != nil {
		s.order.Wake(l.address)
	}
}

// Message is a message without a delay that is parked as a timer is.
type Message struct {
	Sender uint64 // a hash
	Time   int64
}

// The row of a Message is that of a timer. All such rows have
// one early date, so a restore finds them in their order. The
// token has the message's time.
const (
	messageDate  = eventtime.Unknown
	messageToken = "statefun.waits/"
)

// IsWaitingMessage reports whether the row of a timer has a message that was sent without a delay.
func IsWaitingMessage(fireAt int64, row *state.Timer) bool {
	return fireAt == messageDate && strings.HasPrefix(row.Token, messageToken)
}

// PutMessage writes the rows of a Message, which the caller must Park.
func (s *Service) PutMessage(e protocol.Envelope, millis int64) Ref {
	token := fmt.Sprint(messageToken, millis, "/", s.rows.Seq())
	return s.putRows(messageDate, state.Timer{Sender: e.Target.ID, Token: token, Envelope: protocol.AppendEnvelope(nil, e)})
}

// DeleteMessage deletes the rows of a Message.
func (s *Service) DeleteMessage(m *Timer) {
	s.rows.Put(m.Ref.key(), nil)
	s.rows.Put(state.TokenKey(m.Sender, m.Token), nil)
}

// MessageTime returns the time that PutMessage has stored.
func (m *Timer) MessageTime() int64 {
	text, _, _ := strings.Cut(strings.TrimPrefix(m.Token, messageToken), "/")
	millis, _ := strconv.ParseInt(text, 10, 64) // a message without a time goes first
	return max(millis, eventtime.Unknown)
}
