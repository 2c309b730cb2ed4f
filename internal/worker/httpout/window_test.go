package httpout

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// A slowService works on each request for a round trip, unless its test refuses the request.
type slowService struct {
	roundTrip time.Duration
	refusal   http.HandlerFunc

	mu                     sync.Mutex
	refuses                func() bool // called under the lock; nil: the service takes all requests
	atWork, taken, refused int
}

func (s *slowService) answer(w http.ResponseWriter, r *http.Request, _ int) {
	s.mu.Lock()
	if s.refuses != nil && s.refuses() {
		s.refused++
		s.mu.Unlock()
		s.refusal(w, r)
		return
	}
	s.atWork++
	s.taken++
	s.mu.Unlock()
	time.Sleep(s.roundTrip)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.atWork--
}

func (s *slowService) refuseIf(refuses func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuses = refuses
}

func (s *slowService) counts() (atWork, taken, refused int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.atWork, s.taken, s.refused
}

// timeUntil returns how long it takes until the service works on so many requests at once, or ten minutes.
func (s *slowService) timeUntil(requests int) (took time.Duration) {
	const step = 250 * time.Millisecond
	for ; took < 10*time.Minute; took += step {
		if atWork, _, _ := s.counts(); atWork >= requests {
			break
		}
		pass(step)
	}
	return took
}

func failWith(status int, retryAfter string, after time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(after)
		if retryAfter != "" {
			w.Header().Set("Retry-After", retryAfter)
		}
		w.WriteHeader(status)
	}
}

func neverAnswer(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

// sendFromMany sends one request from each of so many addresses.
func (l *loop) sendFromMany(addresses int) {
	for i := range addresses {
		l.send(fmt.Sprint("c", i), `{"tag":1}`)
	}
}

const promptly = 20 * time.Millisecond

func TestOneRefusalDoesNotSlowDownLaterRequests(t *testing.T) {
	s := &slowService{roundTrip: 10 * time.Second, refusal: failWith(429, "1", promptly)}
	s.refuseIf(func() bool { return s.refused == 0 })
	inTime(t, usual, nil, s.answer, func(_ *server, l *loop) {
		l.send("ada", `{}`)
		pass(1500 * time.Millisecond)
		l.sendFromMany(24)
		if took := s.timeUntil(25); took > 2*time.Second {
			t.Errorf("24 requests have begun after %v", took)
		}
	})
}

// The worker starts during the trouble, so it has never seen the service at work. It also takes over the share of another worker meanwhile.
func TestThePaceComesBackAfterTrouble(t *testing.T) {
	for name, c := range map[string]struct {
		refusal   http.HandlerFunc
		half, all int // round trips, beside the wait for the next probe and a few seconds
	}{
		"429":                  {failWith(429, "", promptly), 0, 0},
		"429 with Retry-After": {failWith(429, "5", promptly), 0, 0},
		"503 with Retry-After": {failWith(503, "5", promptly), 0, 0},
		"503":                  {failWith(503, "", promptly), 1, 1},
		"time-outs":            {neverAnswer, 1, 2},
	} {
		for _, roundTrip := range []time.Duration{10 * time.Second, time.Minute} {
			t.Run(fmt.Sprint(name, " ", roundTrip), func(t *testing.T) {
				s := &slowService{roundTrip: roundTrip, refusal: c.refusal, refuses: func() bool { return true }}
				e := with(func(e *module.HTTPEgress) { e.Concurrent, e.Timeout = 200, 3*roundTrip/2 })
				inTime(t, e, func(_ *server, l *loop) { l.workers.Store(4) }, s.answer, func(_ *server, l *loop) {
					l.sendFromMany(1000)
					pass(5 * time.Minute)
					l.workers.Store(1)
					s.refuseIf(nil)
					half := s.timeUntil(90)
					all := half + s.timeUntil(190)
					t.Logf("half of the pace after %v, all after %v", half, all)
					if slack := longestProbe + 3*time.Second; half > time.Duration(c.half)*roundTrip+slack || all > time.Duration(c.all)*roundTrip+slack {
						t.Errorf("want half after %d round trips, and all after %d", c.half, c.all)
					}
				})
			})
		}
	}
}

// quota refuses the requests beyond a number in each period.
func quota(requests int, period time.Duration) func() bool {
	began, asked := time.Time{}, 0
	return func() bool {
		if now := time.Now().Truncate(period); now != began {
			began, asked = now, 0
		}
		asked++
		return asked > requests
	}
}

// every refuses one of so many requests.
func every(requests int) func() bool {
	asked := 0
	return func() bool {
		asked++
		return asked%requests == 0
	}
}

func TestAServiceThatIsLimitedIsUsedAndNotFlooded(t *testing.T) {
	for name, c := range map[string]struct {
		roundTrip      time.Duration
		refusal        http.HandlerFunc
		quota          func() bool // nil: the service takes four requests at once
		taken, refused int         // in five minutes: at least, and at most
	}{
		"four at once":                 {10 * time.Second, failWith(429, "5", promptly), nil, 85, 150},
		"four at once for a minute":    {time.Minute, failWith(429, "5", promptly), nil, 20, 110},
		"four at once, no Retry-After": {10 * time.Second, failWith(429, "", promptly), nil, 110, 550},
		"four at once, slow refusals":  {10 * time.Second, failWith(429, "5", 3*time.Second), nil, 70, 140},
		"four at once, others fail":    {10 * time.Second, failWith(503, "", promptly), nil, 110, 550},
		"sixty a minute":               {10 * time.Second, failWith(429, "20", promptly), quota(60, time.Minute), 300, 40},
		"every twentieth":              {500 * time.Millisecond, failWith(429, "1", promptly), every(20), 2100, 130},
		"five a second":                {100 * time.Millisecond, failWith(429, "1", promptly), quota(5, time.Second), 1250, 600},
	} {
		t.Run(name, func(t *testing.T) {
			s := &slowService{roundTrip: c.roundTrip, refusal: c.refusal, refuses: c.quota}
			if c.quota == nil {
				s.refuseIf(func() bool { return s.atWork >= 4 })
			}
			inTime(t, usual, nil, s.answer, func(_ *server, l *loop) {
				l.sendFromMany(3000)
				pass(5 * time.Minute)
				_, taken, refused := s.counts()
				s.refuseIf(nil)
				took := s.timeUntil(32)
				t.Logf("%d taken, %d refused; the full pace %v after the end of the limit", taken, refused, took)
				if taken < c.taken || refused > c.refused || took > 40*time.Second {
					t.Errorf("want at least %d taken and at most %d refused, and the full pace within 40s", c.taken, c.refused)
				}
			})
		})
	}
}

func TestAnAttemptThatReachedTheServiceCountsWhileTheCircuitIsOpen(t *testing.T) {
	for want, fail := range map[string]http.HandlerFunc{
		"timeout": neverAnswer, "504": failWith(504, "", 10*time.Second), "500": failWith(500, "", promptly),
		"connection": func(w http.ResponseWriter, _ *http.Request) { drop(w) },
	} {
		for _, c := range []struct{ requests, attempts int }{{2, 2}, {40, 3}} {
			t.Run(fmt.Sprint(want, " ", c.requests), func(t *testing.T) {
				e := with(func(e *module.HTTPEgress) { e.MaxAttempts = c.attempts })
				inTime(t, e, nil, func(w http.ResponseWriter, r *http.Request, _ int) { fail(w, r) }, func(b *server, l *loop) {
					l.sendFromMany(c.requests)
					pass(30 * time.Minute)
					if b.calls() != c.requests*c.attempts || l.ended() != c.requests || l.got("c1") != "1="+want {
						t.Errorf("%d attempts have led to %d answers, such as %q", b.calls(), l.ended(), l.got("c1"))
					}
				})
			})
		}
	}
}

// The requests that failed before the circuit opened must not use up their attempts while others have many left.
func TestAllRequestsShareTheProbesOfALongOutage(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, _ *http.Request, _ int) { w.WriteHeader(500) }, func(_ *server, l *loop) {
		l.sendFromMany(100)
		pass(59 * time.Minute)
		if l.ended() > 0 {
			t.Errorf("%d requests have failed", l.ended())
		}
	})
}
