package httpout

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestAnOutageFailsNoRequestAndIsNotMadeWorse(t *testing.T) {
	for name, fail := range map[string]func(l *loop, w http.ResponseWriter){
		"answers 500":       func(_ *loop, w http.ResponseWriter) { w.WriteHeader(500) },
		"answers 429":       func(_ *loop, w http.ResponseWriter) { w.WriteHeader(429) },
		"drops connections": func(_ *loop, w http.ResponseWriter) { drop(w) },
	} {
		t.Run(name, func(t *testing.T) {
			var until time.Time
			var l *loop
			inTime(t, usual, func(_ *server, made *loop) { l, until = made, time.Now().Add(10*time.Minute) },
				func(w http.ResponseWriter, r *http.Request, _ int) {
					if time.Now().Before(until) {
						fail(l, w)
					}
				}, func(b *server, l *loop) {
					for i := range 200 {
						l.send(fmt.Sprint("c", i), `{"path":"a"}`)
					}
					pass(5 * time.Minute)
					if since, why, busy := l.service.Down(); time.Since(since) < 299*time.Second || why == "" || busy != (name == "answers 429") {
						t.Errorf("after five minutes it is down since %v: %q, busy: %v", since, why, busy)
					}
					pass(5 * time.Minute)
					during := b.calls()
					pass(longestProbe + 2*time.Second)
					if got := l.ended(); got != 200 || l.answers[0].Status != 200 {
						t.Errorf("%d requests have an answer after the outage", got)
					}
					if since, _, _ := l.service.Down(); !since.IsZero() || during > 150 || b.calls() != during+200 {
						t.Errorf("it is down since %v; there were %d calls in ten minutes, and %d in all", since, during, b.calls())
					}
				})
		})
	}
}

// Each of a few requests is tried more often than maxAttempts says, because the service has worked on none of the attempts.
func TestAnOutageFailsNoneOfAFewRequests(t *testing.T) {
	for _, status := range []int{429, 502, 503, 521, 522, 523, 525, 526, 529, 530} {
		began := time.Time{}
		inTime(t, usual, func(*server, *loop) { began = time.Now() }, func(w http.ResponseWriter, _ *http.Request, _ int) {
			if time.Since(began) < 10*time.Minute {
				w.WriteHeader(status)
			}
		}, func(b *server, l *loop) {
			l.sendFromMany(3)
			pass(10*time.Minute + longestProbe + time.Second)
			if got := l.got("c0") + l.got("c1") + l.got("c2"); got != "1=2001=2001=200" || b.calls() < 40 {
				t.Errorf("after %d calls with status %d the answers are %s", b.calls(), status, got)
			}
		})
	}
}

// Requests that make their server crash would be paid for without end.
func TestAConnectionThatBreaksBehindAProxyCountsAsAnAttempt(t *testing.T) {
	for reason, want := range map[string]int{"connection termination": 3, "remote reset": 3, "remote connection failure": 0, "overflow": 0} {
		inTime(t, with(func(e *module.HTTPEgress) { e.MaxAttempts = 5 }), nil, func(w http.ResponseWriter, _ *http.Request, _ int) {
			http.Error(w, "reset reason: "+reason, http.StatusServiceUnavailable)
		}, func(b *server, l *loop) {
			l.sendFromMany(3)
			pass(10 * time.Minute)
			if l.ended() != want || want > 0 && b.calls() != 15 {
				t.Errorf("%s: %d requests have ended after %d calls, want %d", reason, l.ended(), b.calls(), want)
			}
		})
	}
}

func TestTheRefusalsAfterACrashBehindAProxyDoNotHideTheBrokenConnection(t *testing.T) {
	reason := "connection termination"
	inTime(t, with(func(e *module.HTTPEgress) { e.MaxAttempts = 5 }), nil, func(w http.ResponseWriter, _ *http.Request, _ int) {
		http.Error(w, "reset reason: "+reason, http.StatusServiceUnavailable)
		reason = "remote connection failure"
	}, func(_ *server, l *loop) {
		l.send("ada", `{"tag":1}`)
		pass(time.Minute)
		if got := l.got("ada"); !strings.HasSuffix(got, faultConnection) {
			t.Errorf("the answer is %q", got)
		}
	})
}

// It waits also with no more than one attempt, since nothing of it was sent.
func TestARequestThatFindsNoServerWaitsForOne(t *testing.T) {
	inTime(t, with(func(e *module.HTTPEgress) { e.MaxAttempts = 1 }), func(b *server, l *loop) {
		dial, until := l.service.client.transport.DialContext, time.Now().Add(10*time.Minute)
		l.service.client.transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			if time.Now().Before(until) {
				return nil, errors.New("connection refused")
			}
			return dial(ctx, network, address)
		}
	}, func(http.ResponseWriter, *http.Request, int) {}, func(b *server, l *loop) {
		l.send("ada", `{"tag":1}`)
		pass(10*time.Minute + longestProbe)
		if got := l.got("ada"); got != "1=200" {
			t.Errorf("the answer is %q", got)
		}
	})
}

// A service that ignores keys would act twice.
func TestOneAttemptIsOneAlsoInAnOutage(t *testing.T) {
	for name, fail := range map[string]func(w http.ResponseWriter){
		"answers 500": func(w http.ResponseWriter) { w.WriteHeader(500) }, "drops connections": drop,
	} {
		t.Run(name, func(t *testing.T) {
			inTime(t, with(func(e *module.HTTPEgress) { e.MaxAttempts = 1 }), nil, func(w http.ResponseWriter, _ *http.Request, _ int) { fail(w) },
				func(b *server, l *loop) {
					for i := range 20 {
						l.send(fmt.Sprint("c", i), `{"tag":1}`)
					}
					pass(10 * time.Minute)
					if b.calls() != 20 || l.ended() != 20 {
						t.Errorf("20 requests were made %d times, and %d have an answer", b.calls(), l.ended())
					}
				})
		})
	}
}

func TestARequestThatAlwaysFailsEndsAndDelaysOnlyItsAddress(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, try int) {
		if r.URL.Path == "/bad" {
			w.WriteHeader(500)
		}
	}, func(b *server, l *loop) {
		l.send("ada", `{"path":"bad","tag":1}`, `{"path":"good","tag":2}`)
		for range 60 {
			l.send("bob", `{"path":"good","tag":1}`)
			pass(10 * time.Millisecond)
		}
		if got := l.got("ada") + l.got("bob"); got != strings.TrimSpace(strings.Repeat("1=200 ", 60)) {
			t.Errorf("at first the answers are %s", got)
		}
		pass(3 * time.Minute)
		if got, calls := l.got("ada"), strings.Count(b.paths(), "/bad"); got != "1=500 2=200" || calls != 10 {
			t.Errorf("after %d calls, the answers are %s", calls, got)
		}
	})
}

// Alone with its service, a request that always fails is no outage.
func TestASingleRequestThatAlwaysFailsEnds(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, _ *http.Request, _ int) { w.WriteHeader(503) }, func(b *server, l *loop) {
		l.send("ada", `{"tag":1}`)
		pass(3 * time.Minute)
		if got := l.got("ada"); got != "1=503" || b.calls() != 10 {
			t.Errorf("after %d calls, the answer is %q", b.calls(), got)
		}
	})
}

func TestNothingComesBeforeTheTimeThatAServiceAsksFor(t *testing.T) {
	for _, status := range []int{429, 503} {
		for name, value := range map[string]func() string{
			"seconds": func() string { return "30" },
			"a date":  func() string { return time.Now().Add(30 * time.Second).UTC().Format(http.TimeFormat) },
		} {
			t.Run(fmt.Sprint(status, " ", name), func(t *testing.T) {
				var mu sync.Mutex
				var again time.Time
				inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, _ int) {
					mu.Lock()
					defer mu.Unlock()
					if r.URL.Path == "/full" && again.IsZero() {
						again = time.Now().Add(30 * time.Second)
						w.Header().Set("Retry-After", value())
						w.WriteHeader(status)
					} else if time.Now().Before(again) {
						t.Errorf("%s comes %v too early", r.URL, time.Until(again))
					}
				}, func(b *server, l *loop) {
					l.send("ada", `{"path":"full"}`)
					pass(time.Millisecond)
					for i := range 50 {
						l.send(fmt.Sprint("c", i), `{"path":"a"}`)
					}
					pass(29 * time.Second)
					if _, why, _ := l.service.Down(); !strings.Contains(why, "Retry-After") {
						t.Errorf("operators see %q", why)
					}
					pass(2 * time.Second)
					if l.ended() != 51 || b.calls() != 52 {
						t.Errorf("%d requests have an answer after %d calls", l.ended(), b.calls())
					}
				})
			})
		}
	}
}

// A service that takes ten requests a second and refuses the others fails none.
func TestAServiceThatTakesFewRequestsGetsAllOfThem(t *testing.T) {
	var mu sync.Mutex
	var second time.Time
	taken := 0
	inTime(t, with(func(e *module.HTTPEgress) { e.MaxAttempts = 3 }), nil, func(w http.ResponseWriter, _ *http.Request, _ int) {
		mu.Lock()
		defer mu.Unlock()
		if now := time.Now().Truncate(time.Second); now != second {
			second, taken = now, 0
		}
		if taken++; taken > 10 {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(429)
		}
	}, func(b *server, l *loop) {
		for i := range 1000 {
			l.send(fmt.Sprint("c", i), `{}`)
		}
		pass(150 * time.Second)
		for _, a := range l.answers {
			if a.Status != 200 {
				t.Errorf("there is an answer %d", a.Status)
			}
		}
		if l.ended() != 1000 || b.calls() > 2500 {
			t.Errorf("%d requests have an answer after %d calls", l.ended(), b.calls())
		}
	})
}
