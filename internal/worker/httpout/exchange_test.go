package httpout

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

const (
	stepRequest = `{"json":{"step":"charge"}}`
	paid        = `{"took":1,"value":"paid"}`
)

// A stepLab has the egress that the SDK generates for a step, and its server, on the virtual clock.
type stepLab struct {
	*loop
	handler        atomic.Value
	asked, running atomic.Int32
	opened, closed atomic.Int32 // connections
}

func withStep(t *testing.T, handler http.HandlerFunc, test func(*stepLab)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &stepLab{}
		l.becomes(handler)
		server := memnet.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			l.asked.Add(1)
			l.running.Add(1)
			defer l.running.Add(-1)
			w.Header().Set("Content-Type", "application/octet-stream")
			l.handler.Load().(http.HandlerFunc)(w, r)
		}))
		server.Config.ConnState = func(_ net.Conn, is http.ConnState) {
			switch is {
			case http.StateNew:
				l.opened.Add(1)
			case http.StateClosed:
				l.closed.Add(1)
			}
		}
		server.Start()
		t.Cleanup(server.Close)
		e := egress("")
		e.ID.Name, e.Concurrent, e.PerAddress, e.MaxAttempts, e.Timeout, e.MaxAnswerBytes = "step.charge", 100, 100, 5, 10*time.Minute, 200
		e.Functions, e.GiveUpAfter = module.Pattern{Namespace: "shop", Name: "*"}, 365*24*time.Hour
		e.Endpoint = &module.Endpoint{URLPathTemplate: server.URL, Wiring: "w1", Transport: module.Transport{PoolTTL: 15 * time.Second}}
		l.loop = start(t, e)
		test(l)
	})
}

func (l *stepLab) becomes(handler http.HandlerFunc) { l.handler.Store(handler) }

// runs lets so many runs ask for the step. The first one has the id 0.
func (l *stepLab) runs(n int) {
	for i := range n {
		l.send(fmt.Sprint(i), stepRequest)
	}
}

func (l *stepLab) expect(what string, got, want any) {
	l.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		l.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func (l *stepLab) counted(kind stepKind) float64 {
	var m dto.Metric
	l.service.Metrics.steps.WithLabelValues("shop/step.charge", string(kind)).Write(&m)
	return m.GetCounter().GetValue()
}

func (l *stepLab) troubles() string {
	all, err := l.service.Troubles(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	var texts []string
	for _, t := range all {
		texts = append(texts, fmt.Sprint(t.Reason, ": ", t.Detail))
	}
	return strings.Join(texts, "; ")
}

// streamed starts an attempt, and ends its answer cleanly after a time.
func streamed(options string, takes time.Duration, report string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		options, takes := options, takes
		if body, _ := io.ReadAll(r.Body); string(body) == probeRequest {
			options, takes = probeStarted, probePause
		}
		w.Header().Set(headerAttempt, r.Header.Get(headerAttempt))
		w.Header().Set(headerStarted, options)
		for range 2 {
			io.WriteString(w, strings.Repeat("\n", 300)) // more than maxAnswer
			http.NewResponseController(w).Flush()
			select {
			case <-time.After(takes / 2):
			case <-r.Context().Done():
			}
		}
		io.WriteString(w, report)
	}
}

func whole(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func broken(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func TestALongStepHasTheDeadlineOfItsServerAndIsNoTrouble(t *testing.T) {
	withStep(t, streamed("later=1, within=7200000", time.Hour, paid), func(l *stepLab) {
		l.runs(120)
		pass(50 * time.Minute)
		l.expect("troubles of long steps and their queue", l.troubles(), "")
		pass(2 * time.Hour)
		l.expect("attempts and answers", []int{int(l.asked.Load()), l.ended()}, []int{120, 120})
		l.expect("report", string(l.answers[0].Base64), paid)
	})
}

func TestLossesEndAStepHoweverManyRunsHaveThem(t *testing.T) {
	for name, c := range map[string]struct {
		server http.HandlerFunc
		want   string
	}{
		"a clean end":   {streamed("within=1", 0, ""), "=connection"},
		"half a report": {streamed("within=1", 0, paid[:12]), "=connection"},
		"a break":       {func(w http.ResponseWriter, r *http.Request) { streamed("within=1", 0, "")(w, r); broken(w, r) }, "=connection"},
		"silence":       {streamed("within=1", time.Hour, paid), "=timeout"},
		"no head":       {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, "=timeout"},
		"504":           {whole(504, ""), "=504"},
	} {
		t.Run(name, func(t *testing.T) {
			withStep(t, c.server, func(l *stepLab) {
				l.runs(6)
				pass(2 * time.Hour)
				l.expect("answer", l.got("0"), c.want)
				l.expect("attempts and losses", []any{l.asked.Load(), l.counted(stepLost)}, []int{30, 30})
			})
		})
	}
}

func TestAnOutageCostsASingleStepNothing(t *testing.T) {
	for _, outage := range []http.HandlerFunc{broken, whole(502, ""), whole(503, "reset reason: connection termination"), whole(429, "")} {
		withStep(t, outage, func(l *stepLab) {
			l.runs(1)
			pass(5 * time.Minute)
			l.expect("the service is called down", strings.HasPrefix(l.troubles(), "down"), true)
			l.becomes(streamed("within=1", 0, paid))
			pass(longestProbe + time.Second)
			l.expect("answer", l.got("0"), "=200")
		})
	}
}

func TestAnOutageDoesNotLengthenThePausesAfterLosses(t *testing.T) {
	withStep(t, whole(502, ""), func(l *stepLab) {
		l.runs(1)
		pass(5 * time.Minute)
		l.becomes(streamed("within=1", 0, ""))
		pass(longestProbe + 5*time.Second)
		l.expect("answer", l.got("0"), "=connection")
	})
}

func TestABreakCountsAtAServerThatDoesNotStream(t *testing.T) {
	withStep(t, whole(200, paid), func(l *stepLab) {
		l.runs(1)
		pass(time.Hour)
		l.becomes(broken)
		l.runs(1)
		pass(time.Minute)
		l.expect("answers", l.got("0"), "=200 =connection")
	})
}

func TestAllLongStepsBeginAgainAfterAnOutage(t *testing.T) {
	withStep(t, streamed("within=1", 2*time.Second, ""), func(l *stepLab) {
		l.runs(60)
		pass(time.Second)
		l.becomes(whole(502, ""))
		pass(4 * time.Second)
		l.becomes(streamed("within=1", 5*time.Minute, paid))
		pass(longestProbe)
		l.expect("attempts under way", l.running.Load(), 60)
		l.expect("troubles", l.troubles(), "")
	})
}

func TestBusyConnectionsOfAStepAreReplacedAtTheirAge(t *testing.T) {
	withStep(t, streamed("within=1", time.Second, paid), func(l *stepLab) {
		l.workers.Store(50)
		l.runs(100)
		pass(40 * time.Second)
		l.expect("opened and closed connections", []int32{l.opened.Load(), l.closed.Load()}, []int{6, 4})
	})
}

func TestAWorkerAwaitsItsShareOfAStepAndAtLeastOneAttempt(t *testing.T) {
	for workers, want := range map[int32]int{3: 33, 200: 1} {
		withStep(t, streamed("within=1", time.Minute, paid), func(l *stepLab) {
			l.workers.Store(workers)
			l.runs(40)
			pass(time.Second)
			l.expect("attempts under way", l.running.Load(), want)
		})
	}
}

func TestAnAttemptMayEndAfterItsPartitionIsLost(t *testing.T) {
	withStep(t, streamed("within=1", time.Minute, paid), func(l *stepLab) {
		l.send("a", stepRequest)
		pass(time.Second)
		l.close(0)
		pass(2 * time.Minute)
		l.expect("troubles", l.troubles(), "")
	})
}

func TestOnlyACancellableAttemptEndsWithItsRunOrItsPartition(t *testing.T) {
	withdraw := func(l *stepLab) {
		mark := MarkOf(protocol.Address{Type: protocol.SplitTypeName("shop/account"), ID: "a"}, "r", 0)
		l.putRows(time.Now(), 0, "a", outbox.AppendRecord(nil, &kgo.Record{Topic: "+", Key: []byte{}, Value: mark[:]}))
	}
	handOver := func(l *stepLab) {
		ctx, handedOver := context.WithCancel(l.t.Context())
		defer handedOver()
		l.service.Drain(ctx, func(int32) bool { return true }, time.Now().Add(time.Minute))
		pass(time.Second)
		l.close(0)
	}
	for options, cancelled := range map[string]int{"within=1": 0, "within=1, cancellable": 1} {
		for _, c := range []struct {
			after time.Duration
			end   func(*stepLab)
		}{{time.Second, withdraw}, {time.Minute, withdraw}, {time.Minute, handOver}} {
			withStep(t, func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(2 * time.Second) // It waits for a place.
				streamed(options, 5*time.Minute, paid)(w, r)
			}, func(l *stepLab) {
				r := l.record(stepRequest)
				r.Headers = append(r.Headers, kgo.RecordHeader{Key: HeaderRun, Value: []byte("r.0")})
				l.putRows(time.Now(), 0, "a", outbox.AppendRecord(nil, r))
				pass(c.after)
				c.end(l)
				pass(5 * time.Second)
				l.expect("running and cancelled", []any{l.running.Load(), l.counted(stepCancelled)}, []int{1 - cancelled, cancelled})
			})
		}
	}
}

func TestAStepThatOnlyFailsOrIsRefusedIsATrouble(t *testing.T) {
	for _, c := range []struct {
		status        int
		body, trouble string
		kind          stepKind
	}{
		{200, `{"took":1,"error":"OSError: away","place":"a.py:3 in f"}`, "step-fails: OSError: away (a.py:3 in f)", stepError},
		{200, `{"took":0,"error":"stuck","busy":"PT5S","stuck":true}`, "step-refused: stuck", stepRefused},
		{421, "no such step", "step-refused: status 421 Misdirected Request: no such step", stepRefused},
		{200, `{"took":1,"error":"Failed: declined","failure":{},"final":true}`, "", stepFailed},
		{200, `{"took":0,"error":"Busy","busy":"PT1S"}`, "", stepBusy},
	} {
		withStep(t, whole(c.status, c.body), func(l *stepLab) {
			l.runs(20)
			pass(moment + time.Second)
			l.expect("troubles", l.troubles(), c.trouble)
			l.expect("attempts of the kind "+string(c.kind), l.counted(c.kind), 20)
			l.becomes(whole(200, paid))
			l.runs(1)
			pass(time.Second)
			l.expect("troubles after a success", l.troubles(), "")
		})
	}
}

func TestARunWhoseStepKeepsFailingIsATroubleWhileOthersSucceed(t *testing.T) {
	withStep(t, whole(200, paid), func(l *stepLab) {
		attempt := func(id, report string) {
			l.becomes(whole(200, report))
			l.send(id, stepRequest)
			pass(2 * time.Second)
		}
		for range lastingAttempts {
			l.expect("troubles of a few failures", l.troubles(), "")
			attempt("poison", `{"took":1,"error":"KeyError: x"}`)
			attempt("healthy", paid)
		}
		l.expect("troubles", l.troubles(), "step-fails: KeyError: x")
		attempt("poison", paid)
		l.expect("troubles after its success", l.troubles(), "")
	})
}

func TestARunThatKeepsFailingIsATroubleThroughLongPauses(t *testing.T) {
	withStep(t, whole(200, `{"took":1,"error":"KeyError: x"}`), func(l *stepLab) {
		for range lastingAttempts {
			l.expect("troubles of a few failures", l.troubles(), "")
			l.send("poison", stepRequest)
			pass(10 * time.Minute)
		}
		l.expect("troubles in its pause", l.troubles(), "step-fails: KeyError: x")
		pass(15 * time.Minute)
		l.expect("troubles when no attempt has come", l.troubles(), "")
	})
}

func TestAGatewayThatHoldsAnswersIsNamedAndNotTrusted(t *testing.T) {
	const report = `{"took":20000,"value":1}`
	withStep(t, func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(20 * time.Second)
		streamed("within=1", 0, report)(w, r)
	}, func(l *stepLab) {
		l.runs(1)
		pass(time.Minute)
		l.expect("troubles", l.troubles(), "gateway-holds: the start of an answer arrived only with its end")
		l.becomes(whole(502, ""))
		l.runs(1)
		pass(time.Minute)
		l.expect("answers", l.got("0"), "=200 =502")
		l.becomes(streamed("within=1", 20*time.Second, report))
		l.runs(1)
		pass(time.Minute)
		l.expect("troubles once it streams", l.troubles(), "")
	})
}
