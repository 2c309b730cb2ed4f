package steps

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// A lab has a server with the step charge, and asks it in one of the two forms.
type lab struct {
	*testing.T
	*Server
	isInProcess bool
	calls       atomic.Int32
}

// inBothForms runs a test on the virtual clock, as over HTTP and as in a worker's process.
func inBothForms(t *testing.T, step Step, do func(context.Context) Report, test func(l *lab)) {
	for _, form := range []string{"HTTP", "in process"} {
		t.Run(form, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, step := &lab{T: t, isInProcess: form != "HTTP"}, step
				l.Server = &Server{Logger: func() *slog.Logger { return slog.New(slog.DiscardHandler) }}
				step.Name, step.Timeout, step.Concurrent = "charge", time.Minute, max(step.Concurrent, 1)
				step.Bind = func(r *Request) (func(context.Context) Report, error) {
					if string(r.Arguments) != "500" {
						return nil, errors.New("unknown field cents")
					}
					return func(ctx context.Context) Report { l.calls.Add(1); return do(ctx) }, nil
				}
				if err := l.Add(&step); err != nil {
					t.Fatal(err)
				}
				test(l)
				l.Drain(context.Background())
			})
		})
	}
}

type answer struct {
	Report
	status        int
	started, body string
}

func requestFor(key string) string {
	body, _ := json.Marshal(Request{Step: "charge", Key: key, Attempt: 1, Tag: "r.0", Arguments: []byte("500")})
	return string(body)
}

// ask makes a request whose connection ends after the given time.
func (l *lab) ask(body string, patience time.Duration) (a answer) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set(Header, "1")
	var response *http.Response
	if l.isInProcess {
		response, _ = l.RoundTrip(r)
	} else {
		w := httptest.NewRecorder()
		l.Serve(w, r, []byte(body))
		response = w.Result()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	a.status, a.started, a.body = response.StatusCode, response.Header.Get(StartedHeader), strings.TrimSpace(string(text))
	json.Unmarshal(text, &a.Report)
	return a
}

func (l *lab) askLater(body string) <-chan answer {
	result := make(chan answer, 1)
	go func() { result <- l.ask(body, time.Hour) }()
	synctest.Wait()
	return result
}

var paid = Report{Value: []byte(`"paid"`)}

// takes returns a step that needs this long, or a second to clean up once its context has ended.
func takes(d time.Duration) func(context.Context) Report {
	return func(ctx context.Context) Report {
		select {
		case <-time.After(d):
			return paid
		case <-ctx.Done():
			time.Sleep(time.Second)
			return Report{Error: ctx.Err().Error()}
		}
	}
}

func TestRepeatedRequestJoinsItsAttempt(t *testing.T) {
	inBothForms(t, Step{}, takes(10*time.Second), func(l *lab) {
		if a := l.ask(requestFor("k"), 2500*time.Millisecond); a.started != "within=100000" || a.body != "" {
			l.Errorf("the request that was cut off has got %+v", a)
		}
		if a := l.ask(requestFor("k"), time.Hour); a.started != "within=97500" || a.body != `{"took":10000,"value":"paid"}` {
			l.Errorf("the request that joins has got %+v", a)
		}
		if a := l.ask(requestFor("k"), time.Hour); a.Took != 10000 || l.calls.Load() != 1 {
			l.Errorf("the request after the end has got %+v, after %d calls", a, l.calls.Load())
		}
		time.Sleep(keptFor + time.Second)
		if l.ask(requestFor("k"), time.Hour); l.calls.Load() != 2 {
			l.Error("the report is kept for ever")
		}
	})
}

func TestStopCancelsOnlyACancellableStep(t *testing.T) {
	stop, _ := json.Marshal(Stop{Key: "k", Tag: "r.0"})
	inBothForms(t, Step{Cancellable: true}, takes(50*time.Second), func(l *lab) {
		if a := l.ask(string(stop), time.Hour); a.status != http.StatusMisdirectedRequest {
			l.Errorf("a stop without an attempt has got %+v", a)
		}
		attempt := l.askLater(requestFor("k"))
		if a := l.ask(string(stop), time.Hour); a.status != http.StatusOK {
			l.Errorf("the stop has got %+v", a)
		}
		if a := <-attempt; a.body != `{"took":1000,"error":"it was cancelled","final":true,"stopped":true}` || !strings.HasSuffix(a.started, ", cancellable") {
			l.Errorf("the report must follow the clean-up: %+v", a)
		}
	})
	inBothForms(t, Step{}, takes(50*time.Second), func(l *lab) {
		attempt := l.askLater(requestFor("k"))
		if a, b := l.ask(string(stop), time.Hour), <-attempt; a.status != http.StatusMisdirectedRequest || b.Value == nil {
			l.Errorf("the stop has got %+v, and the attempt %+v", a, b)
		}
	})
}

func TestAbandonedCancellableAttemptNeverRunsBesideItself(t *testing.T) {
	inBothForms(t, Step{Cancellable: true, Concurrent: 2}, takes(10*time.Second), func(l *lab) {
		began := time.Now()
		l.ask(requestFor("k"), 2*time.Second)
		if a := l.ask(requestFor("k"), time.Hour); a.Value == nil || l.calls.Load() != 2 || time.Since(began) != 13*time.Second {
			l.Errorf("got %+v after %d calls and %s", a, l.calls.Load(), time.Since(began))
		}
	})
}

func TestFunctionThatIgnoresItsDeadlineKeepsItsPlace(t *testing.T) {
	inBothForms(t, Step{}, func(context.Context) Report { time.Sleep(time.Hour); return paid }, func(l *lab) {
		first := l.askLater(requestFor("a"))
		if a := l.ask(requestFor("b"), time.Hour); a.Busy != "PT1S" || a.Stuck || a.started != "" {
			l.Errorf("a request without a place has got %+v", a)
		}
		if err := l.Health(); err != nil {
			l.Errorf("a step that is only slow fails the health check: %v", err)
		}
		if a := <-first; a.Took != 90_000 || !strings.Contains(a.Error, "may still have an effect") {
			l.Errorf("the attempt that hangs has got %+v", a)
		}
		if a := l.ask(requestFor("b"), time.Hour); !a.Stuck || !strings.Contains(a.Error, "restart this process") {
			l.Errorf("a request behind it has got %+v", a)
		}
		if l.Health() == nil {
			l.Error("the health check passes")
		}
		time.Sleep(time.Hour)
		if l.ask(requestFor("b"), time.Second); l.calls.Load() != 2 || l.Health() != nil {
			l.Error("the place has not become free")
		}
	})
}

func TestFaultsOfAFunctionBecomeReports(t *testing.T) {
	for want, do := range map[string]func(context.Context) Report{
		`"error":"panic: boom","place":"steps/server_test.go:`:   func(context.Context) Report { panic("boom") },
		`"error":"it has ended its goroutine"`:                   func(context.Context) Report { runtime.Goexit(); return paid },
		`its time-out of 1m0s, and may still have an effect: co`: takes(time.Hour),
		`and return where it is","final":true`:                   func(context.Context) Report { return Report{Value: make([]byte, workflow.ResultBytes+1)} },
		`"error":"its result cannot be stored: `:                 func(context.Context) Report { return Report{Value: []byte("{")} },
	} {
		inBothForms(t, Step{}, do, func(l *lab) {
			for _, key := range []string{"a", "b"} { // The second one needs the place of the first.
				if a := l.ask(requestFor(key), time.Hour); !strings.Contains(a.body, want) {
					l.Errorf("got %s, want %s", a.body, want)
				}
			}
		})
	}
}

func TestRequestForAnotherVersionIsMisdirected(t *testing.T) {
	inBothForms(t, Step{}, takes(0), func(l *lab) {
		for body, want := range map[string]string{
			`{"step":"refund"}`:                         `there is no step "refund" here`,
			`{"step":"charge","arguments":{"cents":5}}`: "the step charge cannot read its arguments here: unknown field cents",
			`{"step":`: "this is no request for a step",
		} {
			if a := l.ask(body, time.Hour); a.status != http.StatusMisdirectedRequest || !strings.HasPrefix(a.body, want) {
				l.Errorf("%s has got %+v", body, a)
			}
		}
	})
}

func TestDrainWaitsAndThenBreaksOffWithoutAReport(t *testing.T) {
	inBothForms(t, Step{Concurrent: 2}, takes(10*time.Second), func(l *lab) {
		early := l.askLater(requestFor("a"))
		time.Sleep(8 * time.Second)
		late := l.askLater(requestFor("b"))
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		l.Drain(ctx)
		if a, b := <-early, <-late; a.Value == nil || b.body != "" || b.started == "" {
			l.Errorf("the attempt within the drain has got %+v, and the longer one %+v", a, b)
		}
	})
}

// brokenWriter is the answer to a request whose connection has ended unnoticed.
type brokenWriter struct{ http.ResponseWriter }

func (brokenWriter) FlushError() error { return io.ErrClosedPipe }

func TestAttemptDoesNotStartUnlessItsHeadIsSent(t *testing.T) {
	inBothForms(t, Step{}, takes(0), func(l *lab) {
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set(Header, "1")
		l.Serve(brokenWriter{httptest.NewRecorder()}, r, []byte(requestFor("k")))
		if a := l.ask(requestFor("k"), time.Hour); a.Value == nil || l.calls.Load() != 1 {
			l.Errorf("got %+v after %d calls", a, l.calls.Load())
		}
	})
}

func TestKeptReportsAreBounded(t *testing.T) {
	var kept reports
	report := make([]byte, workflow.ResultBytes)
	for i := range 200 {
		kept.put(digest{byte(i)}, report)
	}
	if len(kept.byRequest)*len(report) > keptBytes || kept.get(digest{0}) != nil || kept.get(digest{199}) == nil {
		t.Errorf("%d reports are kept", len(kept.byRequest))
	}
}

func TestReportInAnswerWithoutOne(t *testing.T) {
	for _, c := range []struct {
		status      int
		fault, text string
		pause       time.Duration
		isFinal     bool
		want        string
	}{
		{503, "", "no healthy upstream", 5 * time.Second, false, "the server of the functions has not run it: status 503"},
		{503, "", "reset reason: remote reset", 0, false, "its outcome is unknown, because"},
		{0, "connection", "", 0, false, "its outcome is unknown, because its request has failed: connection"},
		{413, "", "", 0, true, "its arguments are too large"},
		{0, "ended", "", 0, true, "an operator has ended"},
		{200, "", "<html>", 0, false, "its outcome is unknown: the answer is none of a step"},
	} {
		r := ReportIn(c.status, c.fault, c.text, nil)
		if pause, _ := r.Pause(); pause != c.pause || r.Final != c.isFinal || !strings.HasPrefix(r.Error, c.want) {
			t.Errorf("%+v gives %+v", c, r)
		}
	}
}
