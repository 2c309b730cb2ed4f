package worker

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const oneAttempt = "onFailure: dead-letter\n  maxAttempts: 1"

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

func TestWhatIsSentAheadUsesUpNoAttempt(t *testing.T) {
	for _, refusal := range []int32{http.StatusBadRequest, http.StatusBadGateway, closeConnection} {
		virtual.Subtest(t, fmt.Sprint(refusal), func(t *testing.T) {
			l := newMapLab(t, false, oneAttempt)
			l.tooLarge.Store(refusal)
			l.tell("put-large 10 2", "put-large 20 1")
			l.expect(l.id, "0", "0")
			l.tell(`["get",10,8,20,11,12,13,14]`)
			l.expect(l.id, "0", "0", "2")
			l.tell("get 100 110") // It gets the whole map.
			l.expect(l.id, "0", "0", "2", "0")
			if n := l.metric("statefun_invoker_failures_total"); n != 2 || l.metric("statefun_function_failures_total") > 0 {
				t.Errorf("%v requests have failed, want 2, or a call has failed", n)
			}
		})
	}
}

func TestAFunctionThatFailsWithoutGuessesTooHasAllItsAttempts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newMapLab(t, false, "onFailure: dead-letter\n  maxAttempts: 3")
		l.tell("put 0 1")
		l.expect(l.id, "0")
		l.tell(`["get",0,1]`)
		l.expect(l.id, "0", "1")
		l.down.Store(true)
		l.tell(`["get",0,1]`)
		l.says("call failed for good")
		if n := l.metric("statefun_invoker_failures_total"); n != 4 {
			t.Errorf("%v requests have failed, want one with a guess and three without", n)
		}
	})
}

// Eight slow messages take all the time of a call. After quick messages, nothing tells that in advance.
func TestGuessesDoNotFailASlowFunction(t *testing.T) {
	for name, verbs := range map[string][]string{"always slow": {"get-slowly"}, "quick at first": {"get", "get-slowly"}} {
		virtual.Subtest(t, name, func(t *testing.T) {
			const messages = 40
			l := newMapLab(t, false, oneAttempt+"\n  transport: {call: 2s}")
			l.tell("put 0 40")
			want := []string{"0"}
			l.expect(l.id, want...)
			for _, verb := range verbs {
				l.putMany("in", 0, messages, func(i int) (string, string) { return l.id, fmt.Sprintf(`[%q,%d,1]`, verb, i) })
				want = append(want, slices.Repeat([]string{"1"}, messages)...)
				l.expect(l.id, want...)
			}
			if n := l.metric("statefun_invoker_failures_total"); int(n) >= len(verbs) || l.metric("statefun_function_failures_total") > 0 {
				t.Errorf("%v requests have timed out, or a call has failed", n)
			}
		})
	}
}
