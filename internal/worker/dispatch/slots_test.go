package dispatch

import (
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// sharing is endpoints that make calls as the worker lets them, without one.
type sharing struct {
	slots     slots
	all       int
	endpoints []*Endpoint
	now       time.Time
}

func newSharing(all, endpoints int) *sharing {
	s := &sharing{all: all, now: time.Unix(1, 0)}
	for range endpoints {
		s.endpoints = append(s.endpoints, &Endpoint{})
	}
	return s
}

func (s *sharing) flight() (n int) {
	for _, e := range s.endpoints {
		n += e.flight
	}
	return n
}

// dispatch lets the first endpoints make calls, wants[i] at most in flight, as the worker does: one each in turn.
func (s *sharing) dispatch(wants ...int) {
	s.slots.divide(s.all, s.endpoints, false, s.now)
	for again := true; again; {
		again = false
		for i, n := range wants {
			if e := s.endpoints[i]; e.flight < n && s.slots.allow(e, s.all-s.flight()) {
				e.flight++
				s.slots.took(e)
				again = true
			}
		}
	}
}

// One function waits for a database and nobody else has anything to do: it has nearly all calls.
func TestOneBusyEndpointHasNearlyAllCalls(t *testing.T) {
	for _, c := range []struct{ all, endpoints, least int }{
		{1024, 1, 1024}, {1024, 2, 922}, {1024, 10, 922}, {1024, 100, 922},
		{10, 2, 9}, {10, 10, 5}, {3, 2, 2}, {2, 2, 1}, {1, 2, 1}, {1, 100, 1}, {10, 100, 5},
	} {
		s := newSharing(c.all, c.endpoints)
		for range 100 {
			s.now = s.now.Add(time.Second)
			s.dispatch(c.all)
		}
		if n := s.endpoints[0].flight; n < c.least || n > c.all {
			t.Errorf("%d calls, %d endpoints: one has %d of them, want at least %d", c.all, c.endpoints, n, c.least)
		}
	}
}

// A function hangs in all its calls, and the others go on: with what they used before, else with a few, and each with one
// where there are that many.
func TestAHangingEndpointLeavesTheOthersTheirCalls(t *testing.T) {
	for _, c := range []struct{ all, endpoints, used, want int }{
		{1024, 2, 300, 300}, {1024, 2, 700, 512}, {1024, 2, 0, 51}, {1024, 10, 60, 60}, {1024, 100, 0, 1},
		{10, 2, 4, 4}, {10, 2, 0, 1}, {2, 2, 0, 1},
	} {
		s := newSharing(c.all, c.endpoints)
		s.dispatch(0, c.used)
		s.endpoints[1].flight = 0 // its calls are answered at this moment
		s.dispatch(c.all)         // and the other one takes what it gets
		s.dispatch(c.all, c.all)
		if n := s.endpoints[1].flight; n < c.want {
			t.Errorf("%d calls, %d endpoints: one that used %d has %d while another one hangs, want %d", c.all, c.endpoints, c.used, n, c.want)
		}
	}
}

// What an endpoint does not use any more is for others after some seconds.
func TestUnusedCallsAreGivenAway(t *testing.T) {
	s := newSharing(1024, 2)
	s.dispatch(0, 500)
	s.endpoints[1].flight = 0
	for range 20 {
		s.now = s.now.Add(time.Second)
		s.dispatch(1024)
	}
	if n := s.endpoints[0].flight; n < 922 {
		t.Errorf("the busy endpoint has %d calls 20 s after the other one's last", n)
	}
}

// Two functions have more to do than there are calls. The one that comes second gets its half as calls of the first end.
func TestTwoBusyEndpointsShareEqually(t *testing.T) {
	for _, all := range []int{1024, 10, 3} {
		s := newSharing(all, 2)
		s.dispatch(all)
		for range 20 * all {
			s.now = s.now.Add(time.Millisecond)
			first := s.endpoints[0]
			if s.endpoints[1].flight > first.flight {
				first = s.endpoints[1]
			}
			first.flight--
			s.dispatch(all, all)
		}
		if n := s.endpoints[1].flight; n < all/2 || n > all/2+1 {
			t.Errorf("the second endpoint has %d of %d calls, want half", n, all)
		}
	}
}

// A function that hangs has all calls that it can get. One that nobody knew before finds some.
func TestAFunctionThatComesAnewFindsCalls(t *testing.T) {
	d := newPatternDispatcher(1024)
	busy := d.Endpoint(protocol.TypeName{Namespace: "shop", Name: "hangs"})
	now := time.Unix(1, 0)
	for range 100 {
		now = now.Add(time.Second)
		d.slots.divide(1024, d.endpoints, d.functions.open, now)
		for d.slots.allow(busy, 1024-busy.flight) {
			busy.flight++
			d.slots.took(busy)
		}
	}
	if busy.flight != 1024-Kept(1024) {
		t.Errorf("one function has %d of 1,024 calls while nobody else wants any, want all but %d", busy.flight, Kept(1024))
	}
	fresh := d.Endpoint(protocol.TypeName{Namespace: "shop", Name: "new"})
	if fresh == busy {
		t.Fatal("two functions share a queue")
	}
	d.slots.divide(1024, d.endpoints, d.functions.open, now)
	if !d.slots.allow(fresh, 1024-busy.flight) {
		t.Error("it gets no call")
	}
}

// Functions are apart up to a bound, since their names come from messages.
func TestFunctionsOfAnEndpointAreApart(t *testing.T) {
	d := newPatternDispatcher(64)
	apart := map[*Endpoint]bool{}
	for i := range 3 * mostFunctions {
		name := protocol.TypeName{Namespace: "shop", Name: fmt.Sprint("f", i)}
		e := d.Endpoint(name)
		apart[e] = true
		if d.Endpoint(name) != e {
			t.Errorf("%s has moved", name)
		}
	}
	if len(apart) != mostFunctions || len(d.endpoints) != mostFunctions {
		t.Errorf("%d functions are apart, %d endpoints", len(apart), len(d.endpoints))
	}
	if d.Endpoint(protocol.TypeName{Namespace: "other", Name: "f"}) != nil {
		t.Error("a function that no endpoint serves has one")
	}
}

// Each function can be paused alone, also one of those that share the calls of the first, and the first.
func TestAnyFunctionCanBePausedAlone(t *testing.T) {
	d := newPatternDispatcher(64)
	name := func(i int) protocol.TypeName { return protocol.TypeName{Namespace: "shop", Name: fmt.Sprint("f", i)} }
	d.Endpoint(name(0))
	d.Pause(name(0), true) // while it is alone
	for i := range 3 * mostFunctions {
		d.Endpoint(name(i))
	}
	last := 3*mostFunctions - 1
	for _, i := range []int{1, mostFunctions + 1, last} {
		d.Pause(name(i), true)
	}
	for i := range 3 * mostFunctions {
		if paused := i < 2 || i == mostFunctions+1 || i == last; d.Endpoint(name(i)).paused != paused {
			t.Errorf("function %d is paused: %v", i, !paused)
		}
	}
	for i := range 3 * mostFunctions {
		d.Pause(name(i), false)
		if d.Endpoint(name(i)).paused {
			t.Errorf("function %d is still paused", i)
		}
	}
	d.Pause(name(0), true)
	if shared := d.Endpoint(name(last - 1)); shared.paused || len(d.endpoints) > mostFunctions+4 {
		t.Errorf("others are paused too: %v; there are %d endpoints", shared.paused, len(d.endpoints))
	}
}

// noCalls is a caller that is not called.
type noCalls struct{ circuit invoker.Circuit }

func (c *noCalls) Circuit() *invoker.Circuit { return &c.circuit }
func (*noCalls) Close()                      {}

// newPatternDispatcher has one endpoint, which serves shop/*.
func newPatternDispatcher(inFlight int) *Dispatcher {
	spec := &module.Endpoint{Functions: module.Pattern{Namespace: "shop", Name: "*"}}
	d := New(Config{Limits: module.Limits{InFlight: inFlight}, Serves: func(fn protocol.TypeName) (*module.Endpoint, bool) {
		return spec, spec.Functions.Matches(fn)
	}})
	d.Add(spec, &noCalls{}, func() Caller { return &noCalls{} })
	return d
}
