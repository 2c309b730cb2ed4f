package httpin

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func (w *fake) Owns(context.Context, protocol.Address) bool { return w.app.owner.Load() == w }

// says is a way between workers at whose end something gives a fixed answer. An empty outcome: it is no worker.
func says(status int, outcome, detail string) transport {
	return func(*http.Request) (*http.Response, error) {
		answer := httptest.NewRecorder()
		if outcome != "" {
			answer.Header().Set(outcomeHeader, outcome)
		}
		refuse(answer, &problem{status, detail})
		return answer.Result(), nil
	}
}

func fails(err error) transport {
	return func(*http.Request) (*http.Response, error) { return nil, err }
}

// inTurn takes the first way once, and the second one from then on.
func inTurn(first, then http.RoundTripper) transport {
	var used atomic.Bool
	return func(r *http.Request) (*http.Response, error) {
		if used.Swap(true) {
			return then.RoundTrip(r)
		}
		return first.RoundTrip(r)
	}
}

var errNoConnection = &net.OpError{Op: "dial", Err: errors.New("connection refused")}

func TestNoRefusalFollowsAnAttemptThatMayHaveAnEffect(t *testing.T) {
	doubts := map[string]transport{
		"the connection breaks":   fails(io.ErrUnexpectedEOF),
		"a proxy times out":       says(504, "", ""),
		"a proxy is unavailable":  says(503, "", ""),
		"the owner does not know": says(504, outcomeUnknown, ""),
		"a second connection fails": func(r *http.Request) (*http.Response, error) {
			if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
				trace.GotConn(httptrace.GotConnInfo{Reused: true})
			}
			return nil, errNoConnection
		},
	}
	for _, c := range []struct {
		way    transport
		status int // if no attempt came before
	}{
		{says(400, outcomeInvalid, "the body is not JSON"), 400}, {says(415, outcomeInvalid, ""), 415}, {says(401, outcomeRefused, ""), 401},
		{says(404, outcomeNotFound, ""), 404}, {says(413, outcomeTooLarge, ""), 413}, {says(421, outcomeMisdirected, ""), 421},
		{says(503, outcomeFull, ""), 503}, {says(503, outcomeMemory, ""), 503}, {says(503, outcomePending, "nothing was accepted: no room"), 503},
		{says(503, outcomeMoving, ""), 503}, {says(429, "of a newer version", ""), 429}, {fails(errNoConnection), 503},
	} {
		inBubble(t, func(t *testing.T, a *application, _ *fake) {
			b := a.join("b", nil)
			ask := func(way transport) *client {
				b.ForwardBy(way)
				asks := b.request("POST", pay, `1`, "Prefer", "wait=1")
				time.Sleep(commitTime + time.Second)
				synctest.Wait() // before the answer is read
				return asks
			}
			ask(c.way).gets(c.status, "")
			for doubt, first := range doubts {
				if got := ask(inTurn(first, c.way)).answer; got.Code != 504 || strings.Contains(got.Body.String(), "nothing was accepted") {
					t.Errorf("%s, and then the owner refuses with %d: the client gets %d, %s", doubt, c.status, got.Code, got.Body)
				}
			}
			ask(inTurn(says(202, outcomeUnknown, ""), c.way)).gets(202, "")
		})
	}
}

func TestARequestThatNeverGetsAConnectionIsNotAccepted(t *testing.T) {
	inBubble(t, func(t *testing.T, a *application, _ *fake) {
		b := a.join("b", nil)
		b.ForwardBy(&http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			<-t.Context().Done() // as with a machine that is gone
			return nil, errNoConnection
		}})
		asks := b.request("POST", pay, `1`)
		time.Sleep(time.Minute)
		asks.gets(503, "nothing was accepted")
	})
}

func TestWhatTheRowSaysIsToldAfterAnyAttempt(t *testing.T) {
	inBubble(t, func(_ *testing.T, a *application, _ *fake) {
		b := a.join("b", nil)
		for status, way := range map[int]transport{
			400: says(400, outcomeInvalid, "function shop/account does not take the message: cents is missing"),
			422: says(422, outcomeOther, ""), 502: says(502, outcomeGivenUp, ""), 503: says(503, outcomeAnswered, ""),
		} {
			b.ForwardBy(inTurn(fails(io.ErrUnexpectedEOF), way))
			asks := b.request("POST", pay, `1`)
			time.Sleep(time.Second)
			asks.gets(status, "")
		}
	})
}

func TestACommittedRequestNeedsNoRoom(t *testing.T) {
	inBubble(t, func(_ *testing.T, a *application, w *fake) {
		b := a.join("b", nil)
		w.request("POST", pay, `1`, "Idempotency-Key", "17").gets(200, "1")
		w.function, b.function = nil, nil
		here, there := w.request("POST", pay, `2`), b.request("POST", pay, `2`)
		w.filled, b.filled = account, account
		a.own(b)
		time.Sleep(time.Second)
		here.waits()
		there.waits()
		w.request("POST", pay, `1`, "Idempotency-Key", "17").gets(200, "1")
		w.request("POST", pay, `3`, "Idempotency-Key", "17").gets(422, "another body")
		w.request("POST", pay, `3`).gets(503, "nothing was accepted")
		b.answerOpen("2")
		here.gets(200, "2")
		there.gets(200, "2")
	})
}

func TestA503SaysNothingOfAnEarlierRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, a *application, w *fake) {
		b := a.join("b", nil)
		w.function = nil
		first := w.request("POST", pay, `1`, "Idempotency-Key", "17", "Prefer", "respond-async")
		first.gets(202, "")
		w.do(func() { w.restoring = true })
		b.ForwardBy(says(503, outcomePending, "nothing was accepted: no room")) // a refusal that says nothing of the row
		for _, at := range []*fake{w, b} {
			again, fetch := at.request("POST", pay, `1`, "Idempotency-Key", "17"), at.request("GET", first.answer.Header().Get("Location"), "")
			time.Sleep(time.Minute)
			again.gets(503, "keep the key")
			fetch.gets(503, "cannot be fetched now")
			if said := again.answer.Body.String() + fetch.answer.Body.String(); strings.Contains(said, "nothing was accepted") {
				t.Error(said)
			}
		}
	})
}

// forwards sends a request to the admin address of a worker, with what another worker says of it.
func (w *fake) forwards(said string) *http.Response {
	r := httptest.NewRequestWithContext(w.app.t.Context(), "POST", "http://"+w.name+":9090"+Prefix+pay, strings.NewReader(`1`))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(forwardedHeader, "to="+w.name+"&request="+numberOf("0123456789abcdef", "local", protocol.Address{Type: account, ID: "c-7"})+"&wait=1s&path=/p&"+said)
	answer, err := hopsOf(w.app).RoundTrip(r)
	if err != nil {
		w.app.t.Fatal(err)
	}
	synctest.Wait()
	return answer
}

func TestAForwardedRequestThatComesLateOrTwiceCountsOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, a *application, w *fake) {
		calls := 0
		w.function = func(w *fake, m message) { calls++; echo(w, m) }
		w.forwards("ingress=0")
		a.own(w) // so that the row is on disk only
		if got := w.forwards("ingress=0"); got.StatusCode != 200 || calls != 1 {
			t.Errorf("status %d after %d calls", got.StatusCode, calls)
		}
	})
}

func TestARequestIsNotRepeatedWhenItsRowMayBeGone(t *testing.T) {
	for _, c := range []struct {
		away   time.Duration
		key    []string
		status int
	}{{40 * time.Second, nil, 200}, {2 * time.Minute, nil, 504}, {2 * time.Minute, []string{"Idempotency-Key", "17"}, 504}} {
		inBubble(t, func(t *testing.T, a *application, w *fake) {
			b := a.join("b", func(in *module.HTTPIngress) { in.Wait, in.KeepAnswers = 5*time.Minute, time.Minute })
			calls, back := 0, time.Now().Add(c.away)
			w.servers[0].KeepAnswers = time.Minute
			w.function = func(w *fake, m message) { calls++; echo(w, m) }
			b.ForwardBy(inTurn(transport(func(r *http.Request) (*http.Response, error) {
				_, _ = hopsOf(a).RoundTrip(r)
				return nil, io.ErrUnexpectedEOF
			}), transport(func(r *http.Request) (*http.Response, error) {
				if time.Now().Before(back) {
					return nil, errNoConnection
				}
				return hopsOf(a).RoundTrip(r)
			})))
			asks := b.request("POST", pay, `1`, c.key...)
			time.Sleep(c.away + time.Second)
			asks.gets(c.status, "")
			if said := asks.answer.Body.String(); c.status == 504 && !strings.Contains(said, "may count twice") {
				t.Errorf("the client is not warned: %s", said)
			}
			if calls != 1 {
				t.Errorf("after %s the function was called %d times", c.away, calls)
			}
		})
	}
}

func TestAFormerOwnerDoesNotDenyARequest(t *testing.T) {
	inBubble(t, func(_ *testing.T, a *application, w *fake) {
		b := a.join("b", nil)
		a.owner.Store(nil) // w is not told
		a.own(b)
		b.function = nil
		later := b.request("POST", pay, `1`, "Prefer", "respond-async")
		b.answerOpen("2")
		w.app = &application{t: a.t, rows: map[string][]byte{}} // its disk, which lacks the new rows
		w.app.owner.Store(b)
		w.request("GET", later.answer.Header().Get("Location"), "").gets(200, "2")
	})
}

func TestAForwardedRequestLeavesAFrozenOwner(t *testing.T) {
	for _, taker := range []string{"b", "c"} {
		inBubble(t, func(_ *testing.T, a *application, w *fake) {
			b := a.join("b", nil)
			a.join("c", nil)
			w.do(func() { w.held = true })
			asks := b.request("POST", pay, `1`)
			time.Sleep(5 * time.Second)
			asks.waits()
			a.owner.Store(nil) // w is not told
			a.own(a.workers[taker])
			time.Sleep(2 * time.Second)
			asks.gets(200, "1")
		})
	}
}

// serve gives a worker ingresses for the account, each with an address and a type.
func (w *fake) serve(listenAndType ...string) {
	var all []module.HTTPIngress
	for i := 0; i < len(listenAndType); i += 2 {
		in := ingress()
		in.Listen, in.Functions[0].ValueType = listenAndType[i], listenAndType[i+1]
		all = append(all, in)
	}
	w.servers, w.metrics = nil, newMetrics(prometheus.NewRegistry())
	for i := range all {
		one, err := newServer(w.Service, &all[i], nil)
		if err != nil {
			w.app.t.Fatal(err)
		}
		w.servers = append(w.servers, one)
	}
}

func TestAForwardedRequestIsReadByTheSameIngress(t *testing.T) {
	inBubble(t, func(t *testing.T, a *application, w *fake) {
		b := a.join("b", nil)
		b.serve("127.0.0.1:1", "shop/Refund")
		w.function = func(w *fake, m message) { w.send(*m.caller, "shop/Paid", m.typename) }
		w.serve("127.0.0.1:1", "shop/Pay", "127.0.0.1:2", "shop/Refund")
		b.request("POST", pay, `1`).gets(200, "shop/Refund")
		if got := w.forwards("ingress=2"); got.Header.Get(outcomeHeader) != outcomeMoving {
			t.Errorf("for an index that the module lacks, an ingress was guessed: status %d", got.StatusCode)
		}

		w.serve("127.0.0.1:2", "shop/Refund", "127.0.0.1:1", "shop/Refund")
		w.servers[1].Functions[0].Answer = false
		b.request("POST", pay, `1`).gets(200, "shop/Refund")

		w.serve("127.0.0.1:1", "shop/Pay")
		w.servers[0].Functions[0].Types = []string{"shop/Pay"}
		asks := b.request("POST", pay, `1`)
		time.Sleep(time.Minute)
		asks.gets(503, "the same module")
	})
}

func TestAClientGainsNoTypeByPosingAsAWorker(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		for _, c := range []struct {
			valueType, claimed string
			types              []string
		}{{"shop/Pay", "shop/Refund", []string{"shop/Pay"}}, {"shop/Pay", "statefun.http/Answer", nil}, {"shop/Pay", "Pay", nil}, {protocol.WebRequestType, "shop/Pay", nil}} {
			w.serve(":1", c.valueType)
			w.servers[0].Functions[0].Types = c.types
			for _, said := range []string{"type=" + c.claimed, "ingress=0&type=" + c.claimed} {
				if got := w.forwards(said); got.StatusCode != 404 {
					t.Errorf("%s at %+v: status %d", said, c, got.StatusCode)
				}
			}
		}
	})
}

func TestRequestsGoOnWhileTheValueTypeChangesFromWorkerToWorker(t *testing.T) {
	inBubble(t, func(_ *testing.T, a *application, w *fake) {
		b := a.join("b", nil)
		w.serve(":1", "shop/PayV2")
		w.servers[0].Functions[0].Types = []string{"shop/PayV2", "shop/Pay"}
		w.function = func(w *fake, m message) { w.send(*m.caller, "shop/Paid", m.typename) }
		b.request("POST", pay, `1`).gets(200, "shop/Pay")

		w.function, b.function = nil, nil
		asks := b.request("POST", pay, `1`, "Idempotency-Key", "17")
		a.own(b)
		time.Sleep(2 * time.Second)
		asks.waits()
		b.answerOpen("2")
		asks.gets(200, "2")
	})
}

// Two attempts of one request may differ, because every owner selects the query by its own module.
func TestARequestWithoutAKeyIsNeverOneWithAnotherBody(t *testing.T) {
	inBubble(t, func(_ *testing.T, a *application, _ *fake) {
		b := a.join("b", nil)
		b.ForwardBy(inTurn(transport(func(r *http.Request) (*http.Response, error) {
			r.Header.Set("Content-Type", "application/vnd.shop/PayV2")
			_, _ = hopsOf(a).RoundTrip(r)
			return nil, io.ErrUnexpectedEOF
		}), hopsOf(a)))
		asks := b.request("POST", pay, `1`)
		time.Sleep(time.Second)
		asks.gets(200, "1")
	})
}

// meter is both ends of a long answer, and notes how far reading gets ahead of writing.
type meter struct {
	http.ResponseWriter
	read, written, ahead int
}

func (m *meter) Read(p []byte) (int, error) {
	m.read += len(p)
	m.ahead = max(m.ahead, m.read-m.written)
	return len(p), nil
}

func (m *meter) Write(p []byte) (int, error) { m.written += len(p); return len(p), nil }

func TestALongAnswerIsPassedOnAsItComes(t *testing.T) {
	const size = 8 << 20
	for end, want := range map[error]any{io.EOF: nil, io.ErrUnexpectedEOF: http.ErrAbortHandler} {
		inBubble(t, func(t *testing.T, a *application, _ *fake) {
			b, m := a.join("b", nil), &meter{ResponseWriter: httptest.NewRecorder()}
			b.ForwardBy(transport(func(*http.Request) (*http.Response, error) {
				body := io.NopCloser(io.MultiReader(io.LimitReader(m, size), iotest.ErrReader(end)))
				return &http.Response{StatusCode: 200, Header: http.Header{outcomeHeader: {outcomeAnswered}}, ContentLength: -1, Body: body}, nil
			}))
			r := httptest.NewRequestWithContext(t.Context(), "POST", "http://localhost"+pay, strings.NewReader(`1`))
			r.RemoteAddr = "127.0.0.1:1"
			r.Header.Set("Content-Type", "application/json")
			defer func() {
				if got := recover(); got != want || m.written != size || m.ahead > 64<<10 {
					t.Errorf("%d bytes were written and %d held, and the handler ended with %v, want %v", m.written, m.ahead, got, want)
				}
			}()
			b.servers[0].ServeHTTP(m, r)
		})
	}
}
