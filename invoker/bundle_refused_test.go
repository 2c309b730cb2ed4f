package invoker

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAServerThatIsRolledBackGetsPlainCallsUntilItOffersBundlesAgain(t *testing.T) {
	for name, after := range map[string]struct {
		closes bool
		most   int64 // bundles that are tried
	}{"answers with an error": {false, 1}, "closes the connection": {true, 2}} { // one again if its connection was used before: it may have been idle for too long
		t.Run(name, func(t *testing.T) {
			s := &bundleServer{answer: echoes, closes: after.closes}
			c := offered(t, answerWith(t, s.ServeHTTP).URL, async(), Shared{})
			want(t, together(t, c, "a", "b"), "to a", "to b")
			tg, _ := c.target(greeter)
			told := []takers{}
			tg.bundling.changed = func(who takers) { told = append(told, who) }
			s.old.Store(true)
			want(t, together(t, c, "a", "b"), "to a", "to b")
			for range 3 {
				call(t, c, "to request")
			}
			tried := s.bundles.Load() - 1
			if tried < 1 || tried > after.most {
				t.Errorf("%d bundles after the change, want 1 to %d", tried, after.most)
			}
			s.old.Store(false)
			call(t, c, "to request")
			want(t, together(t, c, "a", "b"), "to a", "to b")
			if n := s.bundles.Load() - 1; n != tried+1 {
				t.Errorf("%d bundles, want one more", n)
			}
			if !slices.Equal(told, []takers{noneTakes, allTake}) {
				t.Errorf("the user is told %v", told)
			}
		})
	}
}

// A gateway has a limit of requests. The calls of a refused one must not come as a request each.
func TestCallsOfARequestThatAGatewayRefusesWait(t *testing.T) {
	s := &bundleServer{answer: echoes}
	var full atomic.Bool
	var requests atomic.Int64
	c := offered(t, answerWith(t, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1); full.Load() {
			w.Header().Set("Retry-After", "3")
			http.Error(w, "at most 10 a second", http.StatusTooManyRequests)
			return
		}
		s.ServeHTTP(w, r)
	}).URL, async(), Shared{})
	full.Store(true)
	before := requests.Load()
	for _, got := range together(t, c, "a", "b", "c") {
		if got.err == nil || !got.err.TooMany || got.err.RetryAfter != 3*time.Second || !strings.Contains(got.err.Error(), "10 a second") {
			t.Errorf("%q, %v", got.body, got.err)
		}
	}
	if n := requests.Load() - before; n != 1 {
		t.Errorf("%d requests, want one", n)
	}
	full.Store(false)
	call(t, c, "to request") // it may be that only requests of many calls are refused
	want(t, together(t, c, "a", "b"), "to a", "to b")
	if s.bundles.Load() != 1 {
		t.Error("the calls that follow do not share a request")
	}
}

func TestBundlesAreTriedLessOftenWhereServersOfBothKindsAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g bundling
		begin, tries := time.Now(), 0
		for time.Since(begin) < 10*time.Minute {
			if g.offered(); g.taken.Load() {
				tries++
				g.refuse(time.Now())
			}
			time.Sleep(100 * time.Millisecond)
		}
		if tries < 10 || tries > 20 {
			t.Errorf("%d tries in ten minutes", tries)
		}
		time.Sleep(time.Hour)
		g.offered()
		g.refuse(time.Now())
		if g.offered(); !g.taken.Load() {
			t.Error("after an hour one refusal still counts for many")
		}
	})
}

func TestTheUserHearsWhichServersTakeBundles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		told := []takers{}
		g := bundling{changed: func(who takers) { told = append(told, who) }}
		for range 3600 { // for an hour, servers of both kinds answer
			if g.offered(); g.taken.Load() {
				g.refuse(time.Now())
			}
			time.Sleep(time.Second)
		}
		time.Sleep(24 * time.Hour) // only plain ones do
		g.offered()                // all take bundles
		if want := []takers{allTake, noneTakes, allTake, someTake, allTake}; !slices.Equal(told, want) {
			t.Errorf("the user is told %v, want %v", told, want)
		}
	})
}
