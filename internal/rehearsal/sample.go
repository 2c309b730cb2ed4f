package rehearsal

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// sampleBytes bounds the calls of a sample.
const sampleBytes = 128 << 20

// A Sample keeps some calls of each kind, so that rare ones are among them. Calls are of one kind if they have the same function, outcome,
// types of inputs, states with a value, and sorts of effects. The same calls give the same sample.
type Sample struct {
	perKind, room int
	random        *rand.Rand
	byShape       map[[sha256.Size]byte]*pile
	piles         []*pile
	size          int
	// Full says that the calls were too large for as many of each kind as were asked for. Dropped counts the calls of kinds that had no room at all.
	Full    bool
	Dropped int
}

// A pile has calls of one kind. Each that was seen has the same chance to be in it.
type pile struct {
	calls []*recording.Call
	seen  int
}

// NewSample keeps up to so many calls of each kind.
func NewSample(perKind int) *Sample {
	return &Sample{perKind: perKind, room: sampleBytes, random: rand.New(rand.NewPCG(1, 1)), byShape: map[[sha256.Size]byte]*pile{}}
}

// Add offers a call. What is kept is a copy: the call itself may be a view of a whole page.
func (s *Sample) Add(c *recording.Call) error {
	shape := shapeOf(c)
	p := s.byShape[shape]
	if p == nil && s.size > s.room {
		s.Dropped++
		return nil
	}
	if p == nil {
		p = &pile{}
		s.byShape[shape], s.piles = p, append(s.piles, p)
	}
	p.seen++
	at := len(p.calls)
	if at >= s.perKind {
		at = s.random.IntN(p.seen)
	}
	if at >= s.perKind || at < len(p.calls) && s.size > s.room {
		return nil
	}
	entry := c.Entry()
	kept, err := entry.Call()
	if err != nil {
		return err
	}
	if at < len(p.calls) {
		s.size -= sizeOf(p.calls[at])
		p.calls[at] = &kept
	} else {
		p.calls = append(p.calls, &kept)
	}
	s.size += sizeOf(&kept)
	s.shrink()
	return nil
}

// shrink makes room by keeping fewer calls of each kind.
func (s *Sample) shrink() {
	for s.size > s.room && s.perKind > 1 {
		s.perKind, s.Full = s.perKind/2, true
		for _, p := range s.piles {
			stay := min(len(p.calls), s.perKind)
			for _, c := range p.calls[stay:] {
				s.size -= sizeOf(c)
			}
			p.calls = slices.Delete(p.calls, stay, len(p.calls))
		}
	}
}

// Kinds is the number of kinds in the sample.
func (s *Sample) Kinds() int { return len(s.piles) }

// Source gives the calls of the sample, and their number.
func (s *Sample) Source() (source Source, calls int) {
	var all []*recording.Call
	for _, p := range s.piles {
		all = append(all, p.calls...)
	}
	return func() (*recording.Call, int, error) {
		if len(all) == 0 {
			return nil, 0, io.EOF
		}
		c := all[0]
		all = all[1:]
		return c, 0, nil
	}, len(all)
}

// shapeOf does not count how often something is there: else each size of a batch would be a kind.
func shapeOf(c *recording.Call) [sha256.Size]byte {
	typeOf := func(argument []byte) string {
		typename, _, _, _ := protocol.ParseTypedValue(argument) // what cannot be read is a kind without a type
		return typename
	}
	var marks []string
	for _, in := range c.Inputs {
		from := ""
		if in.Caller != nil {
			from = placeOf(in.Caller.Type)
		}
		marks = append(marks, "input "+from+" "+typeOf(in.Argument))
	}
	for _, s := range c.States {
		if mapstate.IsViewType(s.Type) {
			marks = append(marks, mapMark(c, s.Name))
		} else if s.Present {
			marks = append(marks, "state "+s.Name)
		}
	}
	for _, m := range c.Answer.Mutations {
		marks = append(marks, "write "+m.Name+" "+m.Type)
	}
	for _, m := range c.Answer.Messages {
		marks = append(marks, "message "+placeOf(m.Target.Type)+" "+typeOf(m.Argument))
	}
	for _, m := range c.Answer.Delayed {
		marks = append(marks, "delayed "+placeOf(m.Target.Type)+" "+typeOf(m.Argument))
	}
	for _, m := range c.Answer.Egresses {
		_, r, _ := kafkaRecord(m.Argument)
		marks = append(marks, "record "+m.Egress.String()+" "+r.Topic)
	}
	slices.Sort(marks)
	return sha256.Sum256(fmt.Appendf(nil, "%q %s %s %q", c.Target.Type, c.Outcome, c.Generation, slices.Compact(marks)))
}
