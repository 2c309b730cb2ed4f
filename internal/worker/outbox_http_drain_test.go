package worker

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/durations"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// takes lets a service answer after a time, or when the test ends.
func takes(t *testing.T, d time.Duration) func(string) int {
	return func(string) int {
		select {
		case <-time.After(d):
		case <-t.Context().Done():
		}
		return http.StatusCreated
	}
}

func TestACleanRestartRepeatsNoRequest(t *testing.T) {
	for name, c := range map[string]struct {
		attempts int
		takes    time.Duration
		want     string
	}{
		"the stop waits":              {10, time.Second, "a=201"},
		"its only attempt takes long": {1, 2 * durations.DefaultDrain, "a=0timeout"},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l, service := asking(t, setting{}, func(e *module.HTTPEgress) { e.MaxAttempts, e.Timeout = c.attempts, time.Minute })
			service.becomes(takes(t, c.takes))
			l.up()
			l.put("in", 0, "K", "a")
			l.until("the service is asked", func() bool { return len(service.of("a")) == 1 })
			if err := l.stop(); err != nil {
				t.Fatal(err)
			}
			l.up()
			l.expect("K", c.want)
			if got := service.of("a"); len(got) != 1 {
				t.Errorf("the service was asked %d times", len(got))
			}
		})
	}
}

func TestARebalanceDoesNotRepeatTheOnlyAttempt(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l, service := asking(t, setting{version: version}, func(e *module.HTTPEgress) { e.MaxAttempts, e.Timeout = 1, time.Hour })
		change := l.change
		l.change = func(c *Config) {
			change(c)
			c.Drain = new(4 * time.Second)
			c.SessionTimeout = 2 * *c.Drain // the embedded broker ends the session of a member that waits for a rebalance
		}
		answer := make(chan struct{})
		service.becomes(func(string) int { <-answer; return http.StatusCreated })
		keys := []string{idIn(0, 2, 0), idIn(1, 2, 0)}
		l.up()
		for p, key := range keys {
			l.put("in", int32(p), key, fmt.Sprint("a", p))
		}
		l.until("the service is asked", func() bool { return len(service.of("a0"))+len(service.of("a1")) == 2 })
		second := l.beside("w2")
		second.up()
		l.until("each worker has a partition", second.ownsOne)
		close(answer)
		for p, key := range keys {
			if second.owns(int32(p)) {
				l.expect(key, fmt.Sprintf("a%d=0timeout", p))
			} else {
				l.expect(key, fmt.Sprintf("a%d=201", p))
			}
		}
		if calls := len(service.of("a0")) + len(service.of("a1")); calls != 2 {
			t.Errorf("two requests were made %d times", calls)
		}
	})
}

func TestRequestsKeepTheirRateAfterARestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l, service := asking(t, setting{}, func(e *module.HTTPEgress) { e.PerSecond = 5 })
		l.up()
		for i := range 100 {
			l.put("in", 0, fmt.Sprint("K", i), "a")
		}
		l.until("the service is asked", func() bool { return len(service.of("a")) > 2 })
		for range 3 {
			if err := l.stop(); err != nil {
				t.Fatal(err)
			}
			before := len(service.of("a"))
			l.up()
			l.until("requests go on", func() bool { return len(service.of("a")) > before+2 })
		}
	})
}

func TestATokenThatIsRenewedInItsFileIsUsed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasSuffix(r.Header.Get("Authorization"), "new") {
				w.WriteHeader(http.StatusUnauthorized)
			}
		}))
		defer server.Close()
		l, _ := asking(t, setting{}, nil)
		f := newModuleFile(l, at(l.serve(), moduleText)+"---\nkind: statefun-kafka.v1/http-egress\nspec:\n  id: test/bank\n  url: "+server.URL+
			"\n  headers: {Authorization: token-old}\n")
		l.up()
		f.write(strings.Replace(f.text, "token-old", "token-new", 1)) // nobody tells the worker
		l.put("in", 0, "K", "a")
		l.expect("K", "a=200")
	})
}
