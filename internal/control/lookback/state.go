package lookback

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// StateQuery asks for the states of an address at a time: after all calls and changes before it, and before one of that very microsecond.
type StateQuery struct {
	Address protocol.Address
	At      time.Time
	// Today are its committed states. They have to be read before StateAt is called, which then sees every call that has led to them.
	Today []control.StateValue
	// Declared are the states of its function, as far as they are known.
	Declared []protocol.StateSpec
	// Search is how long each direction is searched for calls of the address.
	Search time.Duration
}

// sighting is a state as a call has left or found it.
type sighting struct {
	protocol.StateValue
	basis control.Basis
	time  time.Time
}

func (s *sighting) hidden() bool { return s.Present && s.Type == recording.HiddenType }

// typename is known of a hidden value too.
func (s *sighting) typename() string {
	if s.hidden() {
		return string(s.Value)
	}
	return s.Type
}

// contradicts reports whether two sightings cannot be of one value.
func (s *sighting) contradicts(other *sighting) bool {
	if !s.Present || !other.Present {
		return s.Present != other.Present
	}
	return s.typename() != other.typename() || !s.hidden() && !other.hidden() && !bytes.Equal(s.Value, other.Value)
}

// side is what is known from the calls before the time, or from those after it.
type side struct {
	seen map[string]*sighting // the nearest of each state
	// whole says that the side has all states that the function had declared.
	whole bool
	// stop is why it ends early; empty: it does not.
	stop string
}

// search is a StateQuery that is being answered.
type search struct {
	StateQuery
	calls      control.CallQuery // of the address
	partition  *partition
	last, next side
	// passed says that the calls that are read forwards have reached the time, today that they have reached the end without a gap.
	passed, today bool
	// unchanged are the states that the next call has with a hidden value, and that nothing has written since: a later sighting tells that value.
	unchanged map[string]bool
	disorder  disorder
}

// StateAt returns the states that an address had, may have had, or has today. Each has the value that the last call before the time has left,
// else the one that the next call has found, else today's. Expiry and imports without a running worker are not recorded: where they show, or
// may be hidden, the state has a Doubt. So has a state that depends on which of two clocks was right. Maps are only named.
func StateAt(ctx context.Context, topic Topic, q StateQuery) ([]control.PastState, error) {
	if q.At.After(time.Now().Add(time.Minute)) { // the caller's clock may be ahead
		return nil, control.Refuse(control.ErrInvalid, "%s is in the future", clock(q.At))
	}
	snap, err := look(ctx, topic)
	if err != nil {
		return nil, err
	}
	s := &search{
		StateQuery: q, calls: control.CallQuery{Function: q.Address.Type, ID: &q.Address.ID}, unchanged: map[string]bool{},
		disorder:  disorder{written: map[string]bool{}},
		partition: snap.partition(snap.partitionOf(q.Address.ID), windowBytes), last: side{seen: map[string]*sighting{}}, next: side{seen: map[string]*sighting{}},
	}
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	switch {
	case s.last.whole || s.next.whole:
	case s.last.stop == s.next.stop:
		return nil, s.unknown(s.last.stop)
	default:
		return nil, s.unknown(fmt.Sprintf("earlier, %s; later, %s", s.last.stop, s.next.stop))
	}
	list := []control.PastState{}
	for _, name := range s.names() {
		list = append(list, s.state(name))
	}
	return list, nil
}

func (s *search) unknown(why string) error {
	return control.Refuse(control.ErrConflict, "the state at %s is not known: %s", clock(s.At), why)
}

func clock(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.999Z07:00") }

// run reads forwards first: the first pages that are written after the time may have calls before it.
func (s *search) run(ctx context.Context) error {
	offset, err := s.locate(ctx)
	if err != nil {
		return err
	}
	earlier, err := s.partition.before(ctx, offset)
	if err != nil {
		return err
	}
	if err := s.forwards(ctx, earlier, offset); err != nil {
		return err
	}
	return s.backwards(ctx, earlier)
}

// forwards reads from an offset on, before which a page lies.
func (s *search) forwards(ctx context.Context, earlier *page, offset int64) error {
	p, until := s.partition, time.Now().Add(s.Search)
	for s.next.stop == "" && !s.enough() {
		later, err := p.from(ctx, offset)
		if err != nil {
			return err
		}
		var entries []recording.Entry
		if later != nil {
			entries = later.unpack()
			s.suspectTransaction(later, entries)
		}
		if p.first[p.id] > offset { // deleted meanwhile
			earlier = nil
		}
		if g := p.between(&s.calls, earlier, later); g != nil {
			err = s.meet(g)
		}
		if err != nil || s.next.stop != "" {
			return err
		}
		if later == nil {
			s.reachToday()
			return nil
		}
		for i := 0; i < len(entries) && s.next.stop == ""; i++ {
			s.pass(&entries[i])
		}
		earlier, offset = later, later.offset+1
		// The time of the page would not do: the next one may be of the same transaction, and have calls before the time.
		if later.began.After(s.At) && time.Now().After(until) && s.next.stop == "" {
			s.next.stop = tooFar(s.At, later.time)
		}
	}
	return nil
}

func tooFar(from, to time.Time) string {
	return fmt.Sprintf("the search has reached its time limit after the calls from %s to %s; name a time closer to a call of the address", clock(from), clock(to))
}

// meet takes a gap on the way forwards. Its ends count to the millisecond, in which pages have their times and people see those of calls: so the
// calls at both ends can name a state.
func (s *search) meet(g *control.Gap) error {
	why := "calls are missing, " + g.Sentence(clock)
	switch {
	case !s.passed && g.To != nil && !g.To.Truncate(time.Millisecond).After(s.At):
		s.last = side{seen: map[string]*sighting{}, stop: why}
	case !s.passed && (g.From == nil || g.From.Add(time.Millisecond).Before(s.At)):
		return s.unknown(why)
	default:
		s.next.stop = why
	}
	return nil
}

// pass takes an entry on the way forwards.
func (s *search) pass(e *recording.Entry) {
	s.passed = s.passed || !e.Time.Before(s.At)
	c, blind := s.callOf(e)
	if c == nil && blind == "" {
		return
	}
	switch {
	case !s.passed && c == nil:
		s.last = side{seen: map[string]*sighting{}, stop: blind}
	case !s.passed:
		maps.Copy(s.last.seen, left(c))
		s.last.whole = s.last.whole || c.Outcome == recording.Answered
	case c == nil:
		s.next.stop = blind
	default:
		for _, v := range c.States {
			s.find(&sighting{v, control.BasisNextCall, c.Time})
		}
		for _, m := range c.Answer.Mutations {
			if s.next.seen[m.Name] == nil { // written without being read, so what it was is lost
				s.next.seen[m.Name] = &sighting{basis: control.BasisUnknown, time: c.Time}
			}
			delete(s.unchanged, m.Name)
		}
		s.next.whole = s.next.whole || c.Outcome == recording.Answered
	}
}

// find notes a state as it was found after the time.
func (s *search) find(v *sighting) {
	known := s.next.seen[v.Name]
	switch {
	case known == nil, s.unchanged[v.Name] && !known.contradicts(v):
		s.next.seen[v.Name], s.unchanged[v.Name] = v, v.hidden()
	default:
		delete(s.unchanged, v.Name)
	}
}

// reachToday takes today's states for those that no call has had since the time.
func (s *search) reachToday() {
	for _, v := range s.Today {
		s.find(&sighting{StateValue: protocol.StateValue{Name: v.Name, Type: v.Value.Type, Value: v.Value.Bytes, Present: true}, basis: control.BasisToday})
	}
	s.next.whole, s.today = true, true
}

// enough reports whether later calls could tell nothing more.
func (s *search) enough() bool {
	isOpen := func(name string) bool { return (s.next.seen[name] == nil || s.unchanged[name]) && !s.isMap(name) }
	return s.next.whole && !slices.ContainsFunc(s.names(), isOpen)
}

// isMap reports whether a state was a map at the time. Unless a call near the time has a value of
// the state, it goes by today.
func (s *search) isMap(name string) bool {
	for _, seen := range []*sighting{s.last.seen[name], s.next.seen[name]} {
		if seen != nil && seen.Present {
			return recording.MapType(seen.Type, seen.Value) != ""
		}
	}
	return slices.ContainsFunc(s.Today, func(v control.StateValue) bool { return v.Name == name && mapstate.IsType(v.Value.Type) }) ||
		slices.ContainsFunc(s.Declared, func(spec protocol.StateSpec) bool { return spec.Name == name && mapstate.IsType(spec.Type) })
}

// backwards reads from a page on, until it has an answered call. States that this has not are left to the other side.
func (s *search) backwards(ctx context.Context, current *page) error {
	p, until := s.partition, time.Now().Add(s.Search)
	for current != nil && !s.last.whole && s.last.stop == "" {
		entries := current.unpack()
		s.suspectTransaction(current, entries)
		for i := len(entries) - 1; i >= 0 && !s.last.whole && s.last.stop == ""; i-- {
			s.passBack(&entries[i])
		}
		if s.last.whole || s.last.stop != "" {
			return nil
		}
		earlier, err := p.before(ctx, current.offset)
		if err != nil {
			return err
		}
		switch g := p.between(&s.calls, earlier, current); {
		case g != nil:
			s.last.stop = "calls are missing, " + g.Sentence(clock)
		case time.Now().After(until):
			s.last.stop = tooFar(current.time, s.At)
		}
		current = earlier
	}
	return nil
}

// passBack takes an entry on the way backwards.
func (s *search) passBack(e *recording.Entry) {
	c, blind := s.callOf(e)
	s.last.stop = blind
	if c == nil {
		return
	}
	for name, v := range left(c) {
		if s.last.seen[name] == nil {
			s.last.seen[name] = v
		}
	}
	s.last.whole = c.Outcome == recording.Answered
}

// callOf returns the call of an entry that is the address's. If the entry may have changed its states and does not say how, blind says so.
func (s *search) callOf(e *recording.Entry) (c *recording.Call, blind string) {
	c, err := selected(&s.calls, e)
	switch {
	case err != nil:
		return nil, fmt.Sprintf("the call at %s is damaged", clock(e.Time))
	case c == nil, c.Outcome == recording.Failed, c.Outcome == recording.GivenUp:
		return c, ""
	case c.Partial:
		return nil, fmt.Sprintf("the call at %s was too large to record", clock(e.Time))
	case c.Outcome != recording.Answered && c.Outcome != recording.Changed:
		return nil, fmt.Sprintf("a newer version has recorded the call at %s", clock(e.Time))
	}
	return c, ""
}

// left are the states as a call has left them.
func left(c *recording.Call) map[string]*sighting {
	all := map[string]*sighting{}
	for _, v := range c.States {
		all[v.Name] = &sighting{v, control.BasisLastCall, c.Time}
	}
	for _, m := range c.Answer.Mutations {
		all[m.Name] = &sighting{protocol.StateValue{Name: m.Name, Type: m.Type, Value: m.Value, Present: !m.Delete}, control.BasisLastCall, c.Time}
	}
	return all
}

// names are those of all states that are known of the address, sorted.
func (s *search) names() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(s.last.seen)), maps.Keys(s.next.seen))
	for _, v := range s.Today {
		names = append(names, v.Name)
	}
	for _, spec := range s.Declared {
		names = append(names, spec.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// state puts together what both sides know of a state.
func (s *search) state(name string) control.PastState {
	last, next := s.last.seen[name], s.next.seen[name]
	switch {
	case s.isMap(name):
		return control.PastState{Name: name, Basis: control.BasisUnknown, Doubt: control.MapDoubt, Map: true}
	case next == nil && s.today:
		next = &sighting{basis: control.BasisToday}
	case next != nil && next.basis == control.BasisUnknown && last == nil:
		return control.PastState{Name: name, Basis: control.BasisUnknown, Doubt: fmt.Sprintf("the call at %s has overwritten it unread", clock(next.time))}
	case next != nil && next.basis == control.BasisUnknown:
		next = nil
	}
	contradicted := last != nil && next != nil && last.contradicts(next)
	best := last
	if last == nil || last.hidden() && next != nil && !contradicted {
		best = next
	}
	switch {
	case best == nil:
		return control.PastState{Name: name, Basis: control.BasisUnknown, Doubt: "no call near that time has this state, and " + s.next.stop}
	case best.hidden():
		return control.PastState{Name: name, Basis: control.BasisUnknown, Doubt: "its value was masked, or too large to record"}
	}
	state := control.PastState{Name: name, Basis: best.basis, Doubt: cmp.Or(s.disorder.doubt(name), s.doubt(name, last, next))}
	if best.Present {
		state.Value = &control.Value{Type: best.Type, Size: len(best.Value), Bytes: best.Value}
	}
	if best.basis != control.BasisToday {
		state.Seen = new(best.time.UTC())
	}
	return state
}

// doubt says why a state may not have been as it was seen; empty: nothing speaks against it.
func (s *search) doubt(name string, last, next *sighting) string {
	expires := slices.ContainsFunc(s.Declared, func(spec protocol.StateSpec) bool { return spec.Name == name && spec.Mode != protocol.ExpireNone })
	switch {
	case last == nil && expires && !next.Present:
		return "it may have had a value that has expired since"
	case next == nil && expires && last.Present:
		return "it may have expired by then"
	case last == nil || next == nil || !last.contradicts(next):
		return ""
	}
	when := "today"
	if next.basis != control.BasisToday {
		when = "at " + clock(next.time)
	}
	if !next.Present {
		return fmt.Sprintf("it was gone %s: it has expired, or was deleted without a record, at a time that is not known", when)
	}
	return fmt.Sprintf("it had another value %s: it was changed without a record, as by an import while no worker ran, at a time that is not known", when)
}
