package httpout

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func asLongAsAsked(w http.ResponseWriter, r *http.Request) {
	takes, _ := time.ParseDuration(r.Header.Get("Takes"))
	streamed("within=1000", takes, paid)(w, r)
}

func TestTheResultsOfQuickAttemptsGoToTheLoopTogether(t *testing.T) {
	type attempt struct{ begins, takes, answered int } // in milliseconds
	for name, attempts := range map[string][]attempt{
		"a single attempt does not wait":        {{0, 2, 2}},
		"quick attempts wait for the last":      {{0, 2, 6}, {0, 4, 6}, {1, 5, 6}},
		"a slow attempt delays one batch":       {{0, 20, 20}, {0, 2, 10}, {12, 2, 14}},
		"a slow attempt waits for no later one": {{0, 14, 14}, {12, 6, 18}},
		"new attempts do not prolong a batch":   {{0, 6, 10}, {4, 8, 12}, {8, 6, 14}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := usual
				e.ID.Name = "step.charge"
				l := &stepLab{loop: start(t, e)}
				l.inMemory(asLongAsAsked) // without the random delays of memnet
				for now := range 21 {
					synctest.Wait()
					for i, a := range attempts {
						l.expect(fmt.Sprintf("attempt %d is answered after %d ms", i, now), l.got(fmt.Sprint(i)) != "", now >= a.answered)
						if a.begins == now {
							l.send(fmt.Sprint(i), fmt.Sprintf(`{"json":{"step":"charge"},"headers":{"Takes":"%dms"}}`, a.takes))
						}
					}
					pass(time.Millisecond)
				}
			})
		})
	}
}
