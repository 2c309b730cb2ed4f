package dispatch

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

func TestAChainWithABacklogIsAloneUnlessAFunctionExpectsPromptCalls(t *testing.T) {
	for name, c := range map[string]struct {
		lasts         time.Duration // the backlog, so far
		then          func(s *busyServer, second *Endpoint)
		first, second bool
	}{
		"early in the backlog": {lasts: time.Second, first: true, second: true},
		"late in the backlog":  {lasts: time.Hour, first: true, second: true},
		"early, beside a quiet function": {lasts: time.Second, then: func(s *busyServer, _ *Endpoint) {
			s.call(t, s.quiet, 0)
		}},
		"late, beside a quiet function with a new message": {lasts: time.Hour, then: func(s *busyServer, _ *Endpoint) {
			s.call(t, s.quiet, 0)
			s.quiet.ready(queueOf(t, "new"))
		}},
		"the second function has a quiet topic too": {lasts: time.Hour, second: true, then: func(s *busyServer, second *Endpoint) {
			s.call(t, second, 0)
		}},
		"the second function gets no more messages": {lasts: time.Hour, second: true, then: func(s *busyServer, _ *Endpoint) {
			s.now = s.now.Add(downstreamFor)
		}},
	} {
		s := newBusyServer(true)
		second := s.d.Endpoint(protocol.TypeName{Namespace: "shop", Name: "second"})
		s.call(t, s.busy, 0)
		s.now = s.now.Add(c.lasts)
		s.busy.ready(queueOf(t, "waits too"))
		s.call(t, s.busy, time.Second)
		s.callOfAge(t, second, 0, time.Second)
		if c.then != nil {
			c.then(s, second)
		}
		if s.d.findAlone(s.now); s.busy.Alone() != c.first || second.Alone() != c.second {
			t.Errorf("%s: the functions are alone: %v and %v, want %v and %v", name, s.busy.Alone(), second.Alone(), c.first, c.second)
		}
	}
}
