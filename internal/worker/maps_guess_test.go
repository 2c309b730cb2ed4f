package worker

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestOnlyComputedKeysCostRoundsAndAreNamedInTheLog(t *testing.T) {
	withMapLabs(t, func(t *testing.T, l *mapLab) {
		const messages = 200
		l.tell("put 0 200")
		l.expect(l.id, "0")
		l.putMany("in", 0, messages, func(i int) (string, string) { return l.id, fmt.Sprintf(`["get",%d,1]`, i) })
		want := append([]string{"0"}, slices.Repeat([]string{"1"}, messages)...)
		l.expect(l.id, want...)
		if rounds := l.metric("statefun_function_map_rounds_total"); rounds > 2 || l.said.has("WithPrefetch") {
			t.Errorf("keys that are fields have cost %v rounds, or the log advises a prefetch", rounds)
		}
		l.tell("get 0 60", "get 60 60")
		l.expect(l.id, append(want, "60", "60")...)
		if advised := l.said.has("WithPrefetch", "test/f", "entries"); advised == l.direct {
			t.Errorf("the log advises a prefetch: %t", advised)
		}
	})
}

func TestGuessedEntriesExpireByTheTimesOfWaitingRecords(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newMapLab(t, false, "")
		l.tell("put 0 1")
		time.Sleep(8 * time.Second)
		l.tell("put 1 1", `["get",0,1]`)
		time.Sleep(48 * time.Second)
		end := l.block("in", 0)
		for range 3 {
			l.tell(`["get",0,1]`, `["get",1,1]`)
			time.Sleep(8 * time.Second)
		}
		end()
		l.expect(l.id, "0", "0", "1", "1", "1", "0", "1", "0", "0")
	})
}

// The message reads eight entries, of which two are large. It also names the large entry 20, which
// only the guess brings, and with which the request is too large.
func TestAGuessThatAProxyRefusesOnlyCostsTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newMapLab(t, false, "onFailure: dead-letter")
		l.tooLarge.Store(http.StatusRequestEntityTooLarge)
		l.tell("put-large 10 2", "put-large 20 1")
		l.expect(l.id, "0", "0")
		l.tell(`["get",10,8,20,11,12,13,14]`)
		l.expect(l.id, "0", "0", "2")
		if l.metric("statefun_worker_map_limits_total", "limit", "bytes") == 0 || l.metric("statefun_function_failures_total") > 0 {
			t.Error("no request was too large, or a call has failed")
		}
	})
}

func TestARetryGetsNoGuesses(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newMapLab(t, false, "maxAttempts: 1") // The attempts of one call repeat its request as it is.
		l.tooLarge.Store(http.StatusBadRequest)
		l.tell("put-large 10 2", "put-large 20 1")
		l.expect(l.id, "0", "0")
		l.tell(`["get",10,8,20,11,12,13,14]`)
		l.expect(l.id, "0", "0", "2")
	})
}
