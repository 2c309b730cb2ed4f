package httpout

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// byPath answers with the status that the path names.
func byPath(w http.ResponseWriter, r *http.Request, _ int) {
	status, err := strconv.Atoi(r.URL.Path[1:])
	if err != nil {
		time.Sleep(time.Second)
		if r.URL.Path == "/hang" {
			<-r.Context().Done()
		}
		return
	}
	if status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", "600")
	}
	w.WriteHeader(status)
}

func TestEachReasonForWhichRequestsWaitOrFailIsATrouble(t *testing.T) {
	cases := map[Reason]struct {
		egress              module.HTTPEgress
		path, detail        string
		requests, addresses int
	}{
		ReasonPaused:       {with(func(e *module.HTTPEgress) { e.Paused = true }), "200", "paused", 1, 1},
		ReasonDown:         {usual, "500", "status 500", 9, 9},
		ReasonRetryAfter:   {usual, "429", "Retry-After", 1, 1},
		ReasonUnauthorized: {usual, "401", "status 401", 1, 1},
		ReasonFailing:      {usual, "404", "status 404", refusedInARow, 1},
		ReasonRetrying:     {usual, "500", "status 500", 1, 1},
		ReasonUnanswered:   {with(func(e *module.HTTPEgress) { e.Timeout = 20 * time.Second }), "hang", "not answered", 1, 1},
		ReasonPerSecond:    {with(func(e *module.HTTPEgress) { e.PerSecond = 1 }), "200", "perSecond: 1", 30, 30},
		ReasonConcurrent:   {with(func(e *module.HTTPEgress) { e.Concurrent = 1 }), "slow", "concurrent: 1", 30, 30},
		ReasonPerAddress:   {usual, "slow", "perAddress: 1", 30, 1},
		ReasonCommit:       {usual, "200", "commit", 1, 1},
	}
	for _, reason := range Reasons[:slices.Index(Reasons, ReasonStepFails)] { // exchange_test.go has those of steps.
		t.Run(string(reason), func(t *testing.T) {
			c := cases[reason]
			inTime(t, c.egress, nil, byPath, func(_ *server, l *loop) {
				l.stall(reason == ReasonCommit)
				for i := range c.requests {
					l.send(fmt.Sprint("c", i%c.addresses), `{"path":"`+c.path+`"}`)
				}
				pass(moment + 500*time.Millisecond)
				all, err := l.service.Troubles(l.t.Context())
				if err != nil || len(all) != 1 {
					t.Fatalf("the troubles are %+v, error %v", all, err)
				}
				if got := all[0]; got.Reason != reason || !strings.Contains(got.Detail, c.detail) || got.Advice == "" || got.Requests == 0 || time.Since(got.Since) < moment {
					t.Errorf("the trouble is %+v", got)
				}
			})
		})
	}
}

func TestWorkThatGoesOnIsNoTrouble(t *testing.T) {
	inTime(t, usual, nil, byPath, func(_ *server, l *loop) {
		l.send("ada", `{"path":"401"}`, `{"path":"200"}`, `{"path":"404"}`, `{"path":"403"}`, `{"path":"slow"}`, `{"path":"slow"}`)
		pass(500 * time.Millisecond)
		if all, err := l.service.Troubles(l.t.Context()); err != nil || len(all) != 0 {
			t.Errorf("the troubles are %+v, error %v", all, err)
		}
	})
}

func TestFailuresAreATroubleUntilTheyAreRepaired(t *testing.T) {
	inTime(t, usual, nil, byPath, func(_ *server, l *loop) {
		expect := func(want int, after string, paths ...string) {
			for _, path := range paths {
				l.send("ada", `{"path":"`+path+`"}`)
			}
			pass(time.Second)
			if all, err := l.service.Troubles(l.t.Context()); err != nil || len(all) != want {
				t.Errorf("after %s the troubles are %+v, error %v", after, all, err)
			}
		}
		expect(0, "a success that follows all failures", append(slices.Repeat([]string{"401"}, 30), "200")...)
		pass(failedLately)
		mixed := slices.Repeat([]string{"401", "401", "401", "200"}, 6)
		expect(1, "successes between more failures", mixed...)
		expect(0, "more successes", slices.Repeat([]string{"200"}, 12)...)
		expect(1, "further failures", mixed...)
		renewed := withToken("Bearer new")
		l.service.Change(&renewed)
		expect(0, "a new secret")
	})
}
