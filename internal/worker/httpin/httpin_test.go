package httpin

import (
	"encoding/hex"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
)

const pay = "/shop/account/c-7"

func TestAClientIsAnsweredAfterTheCommit(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		var got message
		w.function = func(w *fake, m message) { got = m; echo(w, m) }
		w.do(func() { w.held = true })
		c := w.request("POST", pay, `{"cents": 5}`)
		c.waits()
		if got.typename != "shop/Pay" || got.value != `{"cents": 5}` || got.caller == nil || got.caller.Type.Namespace != protocol.HTTPNamespace || got.caller.ID != "c-7" {
			t.Fatalf("the function got %+v", got)
		}
		w.do(w.commit)
		c.gets(200, `{"cents": 5}`)
		if kind := c.answer.Header().Get("Content-Type"); kind != "application/json" {
			t.Errorf("the answer is of type %s", kind)
		}
	})
}

func TestTheSameKeyGetsTheSameAnswer(t *testing.T) {
	inBubble(t, func(t *testing.T, a *application, w *fake) {
		calls := 0
		w.function = func(w *fake, m message) { calls++; echo(w, m) }
		w.do(func() { w.held = true })
		first := w.request("POST", pay, `1`, "Idempotency-Key", "17")
		second := w.request("POST", pay, `1`, "Idempotency-Key", `"17"`) // while the first one is under way
		other := w.request("POST", pay, `2`, "Idempotency-Key", "17")
		second.waits()
		other.waits() // the first one is not committed
		w.do(w.commit)
		first.gets(200, "1")
		second.gets(200, "1")
		other.gets(422, "another body")
		w.do(func() { w.held = false })
		w.request("POST", pay, `1`, "Idempotency-Key", "17").gets(200, "1")
		w.request("POST", pay, `2`, "Idempotency-Key", "17").gets(422, "another body")
		a.own(w) // as after an abort
		w.request("POST", pay, `1`, "Idempotency-Key", "17").gets(200, "1")
		if calls != 1 {
			t.Errorf("%d calls", calls)
		}
		w.request("POST", "/shop/account/c-8", `2`, "Idempotency-Key", "17").gets(200, "2") // keys belong to an address
		time.Sleep(time.Hour)
		w.request("POST", pay, `2`, "Idempotency-Key", "17").gets(200, "2")
	})
}

// A row may be committed between the look at the disk and the loop's step, and be out of its memory again.
func TestALookAtTheDiskThatIsTooOldDoesNotCount(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		calls := 0
		w.function = func(w *fake, m message) { calls++; echo(w, m) }
		e := &exchange{server: w.servers[0], to: protocol.Address{Type: account, ID: "c-7"}, repeated: true}
		first := w.request("POST", pay, `1`, "Idempotency-Key", "17", "Prefer", "wait=0")
		number := hash("local", "shop", "account", "c-7", "17")
		e.number = hex.EncodeToString(number[:numberBytes])
		w.app.mu.Lock()
		rows := w.app.rows
		w.app.rows = map[string][]byte{} // as before it
		w.app.mu.Unlock()
		before, err := e.ticket(0)
		if err != nil || before.stored.Row != nil {
			t.Fatal(before, err)
		}
		w.app.mu.Lock()
		w.app.rows = rows
		w.app.mu.Unlock()
		first.gets(200, "1")
		w.request("POST", pay, `1`).gets(200, "1") // another transaction
		w.admission.submit(before)
		synctest.Wait()
		if out := <-before.ended; out.request == nil || out.request.Status != web.Answered {
			t.Errorf("the request was not found: %+v", out)
		}
	})
}

func TestWithoutAnAnswerTheCommitIsEnough(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		w.function = nil
		w.do(func() { w.held = true })
		c := w.request("POST", "/shop/log/x", `"line"`)
		c.waits()
		w.do(w.commit)
		c.gets(204, "")
		w.do(func() { w.held = false; w.function = echo }) // its answer is for nobody
	})
}

func TestAnAnswerCanBeFetchedLater(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		var caller protocol.Address
		w.function = func(_ *fake, m message) { caller = *m.caller }
		began := time.Now()
		c := w.request("POST", pay, `1`, "Prefer", "wait=5")
		c.waits()
		time.Sleep(5 * time.Second)
		c.gets(202, "")
		w.do(func() {})
		if n := len(w.admission.waiting); n > 0 {
			t.Errorf("%d requests are kept for which nobody waits", n)
		}
		if waited := time.Since(began); waited != 5*time.Second || c.answer.Header().Get("Retry-After") == "" {
			t.Errorf("told after %s: %v", waited, c.answer.Header())
		}
		place := c.answer.Header().Get("Location")
		if !strings.HasPrefix(place, pay+"?request=") {
			t.Fatalf("the answer is at %q", place)
		}
		w.request("GET", place, "", "Prefer", "respond-async").gets(202, "")
		fetch := w.request("GET", place, "")
		fetch.waits()
		w.do(func() { w.send(caller, "shop/Paid", `"done"`) })
		fetch.gets(200, "done")
		w.request("GET", place, "").gets(200, "done")
		w.request("GET", strings.Replace(place, "account", "log", 1), "").gets(404, "no such request")
		w.request("GET", pay+"?request="+strings.Repeat("0", 32), "").gets(404, "no such request")
		w.request("GET", pay, "").gets(404, "POST")
	})
}

// Nobody may be told that a message is accepted that an abort can still undo.
func TestAnAsynchronousRequestWaitsForTheCommit(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		w.function = nil
		w.do(func() { w.held = true })
		c := w.request("POST", pay, `1`, "Prefer", "respond-async")
		c.waits()
		w.do(w.commit)
		c.gets(202, "")

		late := w.request("POST", pay, `1`, "Prefer", "wait=1")
		time.Sleep(commitTime - time.Millisecond)
		late.waits()
		time.Sleep(time.Second)
		late.gets(504, "perhaps accepted")
	})
}

func TestAnAbortedRequestIsTakenInAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, a *application, w *fake) {
		callers := map[protocol.Address]int{}
		w.function = func(w *fake, m message) { callers[*m.caller]++; echo(w, m) }
		w.do(func() { w.held = true })
		c := w.request("POST", pay, `1`)
		a.own(w) // which drops what is not committed
		time.Sleep(time.Second)
		c.waits()
		w.do(w.commit)
		c.gets(200, "1")
		for _, n := range callers {
			if len(callers) != 1 || n != 2 {
				t.Errorf("calls of %v, want two of one", callers)
			}
		}
	})
}

func TestAnAbortLeavesWhatIsCommitted(t *testing.T) {
	inBubble(t, func(_ *testing.T, a *application, w *fake) {
		w.function = nil
		c := w.request("POST", pay, `1`)
		a.own(w)
		w.answerOpen("first")
		w.do(func() { w.function = func(w *fake, m message) { w.send(*m.caller, "shop/Paid", "another call") } })
		time.Sleep(time.Second)
		c.gets(200, "first")
	})
}

func TestAMessageThatIsGivenUpEndsItsRequest(t *testing.T) {
	inBubble(t, func(_ *testing.T, _ *application, w *fake) {
		w.function = nil
		c := w.request("POST", pay, `1`)
		c.waits()
		w.do(func() {
			skipped, _ := w.task.Skip(protocol.Address{Type: account, ID: "c-7"}, w.Now())
			w.task.Web.GiveUp(&skipped[0].Envelope, w.Now())
		})
		c.gets(502, "not retried")
	})
}

func TestAFullTransactionKeepsRequestsWaiting(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		w.do(func() { w.full = true })
		c := w.request("POST", pay, `1`, "Prefer", "wait=1")
		c.waits()
		w.do(func() { w.full = false })
		c.gets(200, "1")
		w.do(func() { w.full = true })
		c = w.request("POST", pay, `1`)
		time.Sleep(w.servers[0].Wait)
		c.gets(503, "nothing was accepted")
		w.do(func() { w.full = false })
		if addresses := w.task.Queues.Addresses(); addresses != 0 {
			t.Error("it was accepted after all")
		}
	})
}

func TestAStartingWorkerTakesNothing(t *testing.T) {
	inBubble(t, func(_ *testing.T, a *application, w *fake) {
		b := a.join("b", nil)
		w.Service.app.Store(nil)
		w.request("POST", pay, `1`).gets(503, "starting")
		c := b.request("POST", pay, `1`)
		c.waits()
		w.open()
		time.Sleep(time.Second)
		c.gets(200, "1")
	})
}

func TestAStoppingWorkerLeavesNobodyWaiting(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		w.function = nil
		committed := w.request("POST", pay, `1`)
		w.do(func() { w.held = true })
		open := w.request("POST", pay, `1`)
		w.do(func() { w.stopping = true })
		w.request("POST", pay, `1`).gets(503, "stopping")
		committed.waits()
		w.End()
		committed.gets(202, "")
		open.gets(504, "perhaps accepted")
	})
}

// An answer is kept for a while from when it comes, and not from when the client has asked.
func TestARequestOutlivesTheTimeThatItsClientWaits(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		w.servers[0].KeepAnswers = 5 * time.Second
		var caller protocol.Address
		w.function = func(_ *fake, m message) { caller = *m.caller }
		c := w.request("POST", pay, `1`, "Idempotency-Key", "17")
		time.Sleep(20 * time.Second)
		w.do(func() { _, _ = w.task.States.Sweep(time.Now()) })
		w.do(func() { w.send(caller, "shop/Paid", "2") })
		c.gets(200, "2")
		time.Sleep(4 * time.Second)
		w.request("POST", pay, `1`, "Idempotency-Key", "17").gets(200, "2")
	})
}

func TestLimits(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *application, w *fake) {
		w.function = nil
		s := w.servers[0]
		s.MaxOpen = 1
		c := w.request("POST", pay, `1`)
		w.request("POST", pay, `1`).gets(503, "maxOpen")
		c.cancel()
		c.gets(504, "perhaps accepted") // if he has ended his half of the connection only
		w.function = echo
		w.request("POST", pay, `1`).gets(200, "1")

		w.request("POST", pay, strings.Repeat("1", 1001)).gets(413, "maxBody")
		w.request("POST", pay, strings.Repeat("1", 1000)).gets(200, "1")
		w.budget.Add(w.budget.Limit() - 10)
		refused := w.request("POST", pay, `"more than there is"`)
		refused.gets(503, "read budget")
		if refused.answer.Header().Get("Retry-After") != "1" || refused.answer.Header().Get("Content-Type") != "application/problem+json" {
			t.Errorf("headers %v", refused.answer.Header())
		}
		w.budget.Add(10 - w.budget.Limit())
		w.do(func() { w.filled = account })
		w.request("POST", pay, `1`).gets(503, "limits.pending")
		w.request("POST", "/shop/log/x", `1`).gets(204, "")
		if w.budget.Used() != 0 {
			t.Errorf("%d bytes of the read budget are not given back", w.budget.Used())
		}
		for outcome, want := range map[string]float64{outcomeFull: 1, outcomeGone: 1, outcomeAnswered: 2, outcomeTooLarge: 1, outcomeMemory: 1, outcomePending: 1} {
			if got := count(t, w, outcome); got != want {
				t.Errorf("metrics have %v requests that ended as %s, want %v", got, outcome, want)
			}
		}
	})
}

// count is how many requests have an outcome.
func count(t *testing.T, w *fake, outcome string) float64 {
	t.Helper()
	families, err := w.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "statefun_http_ingress_requests_total" && m.GetLabel()[1].GetValue() == outcome {
				return m.GetCounter().GetValue()
			}
		}
	}
	return 0
}

func TestHealthForLoadBalancers(t *testing.T) {
	inBubble(t, func(_ *testing.T, _ *application, w *fake) {
		w.request("GET", "/readyz", "").gets(http.StatusOK, "ok")
		w.failure = errors.New("2 of 3 partitions are being restored")
		w.request("GET", "/readyz", "").gets(http.StatusServiceUnavailable, "not ready")
		w.request("GET", "/healthz", "").gets(http.StatusOK, "ok")
	})
}
