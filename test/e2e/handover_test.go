package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestUpgradeWithOpenRequests replaces the only worker by one of the other version, forth and back: first on its state folder, then with nothing but
// the changelog.
func TestUpgradeWithOpenRequests(t *testing.T) {
	t.Parallel()
	withPreviousProgram(t, func(t *testing.T, c *cluster, released string) {
		h := newHandovers(t, c)
		programs := []string{h.app.program, released}
		w := h.start(released, "worker", "first")
		for _, next := range programs {
			h.across(w, func() []*worker {
				w.stop()
				w = h.start(next, "worker", "first")
				const own = 4 // it reads its own barrier in each partition
				if rows := w.metric("statefun_worker_restored_rows_total"); rows > own {
					t.Errorf("%s has restored %v rows, although its state folder is up to date", filepath.Base(next), rows)
				}
				return []*worker{w}
			})
		}
		for i, next := range programs {
			h.across(w, func() []*worker {
				w.Kill()
				w = h.start(next, "worker", fmt.Sprint("empty-", i))
				return []*worker{w}
			})
		}
		w.stop()
	})
}

// TestUpgradeOfAGroupWithOpenRequests lets a worker of the other version join the group and take half of the partitions, and then all of them
// after a kill, forth and back. The web clients wait at the worker that stays, which forwards their requests for the partitions of the other one.
func TestUpgradeOfAGroupWithOpenRequests(t *testing.T) {
	t.Parallel()
	withPreviousProgram(t, func(t *testing.T, c *cluster, released string) {
		h := newHandovers(t, c)
		programs, names := []string{h.app.program, released}, []string{"new", "old"}
		first := h.start(released, "old", "old")
		for i, next := range programs {
			var second *worker
			h.across(first, func() []*worker {
				second = h.start(next, names[i], names[i])
				wait.Until(t, "each version to run two partitions", func() bool { return first.running() == 2 && second.running() == 2 })
				return []*worker{first, second}
			})
			if first.metric("statefun_http_ingress_forwarded_total") == 0 || second.metric("statefun_http_ingress_forwarded_total") == 0 {
				t.Error("one version has forwarded no request to the other")
			}
			h.across(second, func() []*worker {
				first.Kill()
				wait.Until(t, "one version to run all partitions", func() bool { return second.running() == 4 })
				return []*worker{second}
			})
			first = second
		}
		first.stop()
	})
}

// running is the number of partitions that the worker runs.
func (w *worker) running() float64 { return w.metric("statefun_worker_partitions", "running") }

// handovers is a stall that records its calls, and whose workers change while requests are open.
type handovers struct {
	*stall
	folders string
	front   atomic.Pointer[string] // the address at which web clients ask

	rounds int
	inputs int                     // that each buyer has had
	listed []adminapi.RecordedCall // by the worker that was asked last
}

func newHandovers(t *testing.T, c *cluster) *handovers {
	h := &handovers{stall: newStall(t, c), folders: t.TempDir()}
	h.app.setModule("kind: statefun-kafka.v1/application\nspec: {partitions: 4, recording: {functions: [shop/buyer]}}\n---\n", h.module, "  timeout: 10m\n")
	return h
}

func (h *handovers) start(program, name, folder string) *worker {
	h.app.program, h.app.worker, h.app.folder = program, name, filepath.Join(h.folders, folder)
	w := h.app.startReady()
	w.awaitRecording(h.t)
	return w
}

// The bodies of a round's requests, which are their idempotency keys too.
func question(round int) string          { return fmt.Sprintf(`{"web":true,"round":%d}`, round) }
func webPayment(round, buyer int) string { return fmt.Sprintf(`{"payment":"web-%d-%d"}`, round, buyer) }

// across is one round. When change is called, each buyer has a kept answer, recorded calls, and two open requests: one is at the service, and a
// web client waits for it; the other waits for its turn. Change returns the workers that run afterwards. The web clients go on at the first.
func (h *handovers) across(at *worker, change func() []*worker) {
	t := h.t
	h.rounds++
	round := h.rounds
	h.till.closes()
	h.turnTo(at)
	h.askAll(func(int) string { return question(round) })(fmt.Sprint("asked ", round))
	payments := len(h.till.seen())
	answered := h.askAll(func(buyer int) string { return webPayment(round, buyer) })
	wait.WithProgress(t, "the payments of the web clients to reach the service", func() (int, bool) {
		came := len(h.till.seen()) - payments
		return came, came == buyers
	})
	h.send(func(buyer int) string { return fmt.Sprintf(`{"payment":"order-%d-%d"}`, round, buyer) })
	h.inputs += 3
	h.checkCalls(at)

	workers := change()
	h.turnTo(workers[0])
	wait.Until(t, "the web clients to wait", func() bool { return t.Failed() || workers[0].metric("statefun_http_ingress_open_requests") >= buyers })
	h.till.opens()
	answered("paid 201")
	h.inputs += 2
	h.checkPayments()
	for _, w := range workers {
		h.checkKeptAnswers(w)
		h.checkCalls(w)
	}
}

func (h *handovers) turnTo(w *worker) {
	address := w.address()
	h.front.Store(&address)
}

// checkPayments wants one receipt for each order, and one idempotency key for each payment, however often the service has got it.
func (h *handovers) checkPayments() {
	for _, r := range h.receipts.Until(h.t, "the receipts", func(all []*kgo.Record) bool { return len(all) >= h.rounds*buyers }) {
		if string(r.Value) != "paid 201" {
			h.t.Errorf("%s has the receipt %q", r.Key, r.Value)
		}
	}
	seen := h.till.seen()
	for payment, keys := range seen {
		if len(strings.Fields(keys)) != 1 {
			h.t.Errorf("the service got the payment %s under the keys %q, want one", payment, keys)
		}
	}
	if len(seen) != 2*h.rounds*buyers {
		h.t.Errorf("the service got %d payments, want %d", len(seen), 2*h.rounds*buyers)
	}
}

// checkKeptAnswers repeats the requests of all rounds. A question that reached its function again would be answered with a higher count.
func (h *handovers) checkKeptAnswers(w *worker) {
	h.turnTo(w)
	for round := 1; round <= h.rounds; round++ {
		h.askAll(func(int) string { return question(round) })(fmt.Sprint("asked ", round))
		h.askAll(func(buyer int) string { return webPayment(round, buyer) })("paid 201")
	}
}

// checkCalls wants a worker to list each input once and without gaps, and each call as the worker before it did.
func (h *handovers) checkCalls(w *worker) {
	t, api := h.t, client.New(client.Config{URL: "http://" + w.address(), Token: process.UserToken()})
	var list *client.Calls
	var inputs int
	wait.WithProgress(t, "the recorded calls", func() (string, bool) {
		var err error
		if list, err = api.Calls(wait.Context(t), client.CallFilter{}, 0); err != nil {
			return err.Error(), false
		}
		inputs = 0
		for _, call := range list.Calls {
			inputs += len(call.Inputs)
		}
		gaps := slices.DeleteFunc(list.Gaps, func(gap control.Gap) bool { return gap.Kind == control.GapBeginning })
		return fmt.Sprintf("%d inputs and %d gaps", inputs, len(gaps)), inputs >= h.inputs*buyers && len(gaps) == 0
	})
	if inputs != h.inputs*buyers {
		t.Errorf("the recorded calls have %d inputs, want %d", inputs, h.inputs*buyers)
	}
	for _, call := range h.listed {
		if !slices.ContainsFunc(list.Calls, func(now adminapi.RecordedCall) bool { return reflect.DeepEqual(now, call) }) {
			t.Fatalf("in round %d a call is missing or has changed: %+v", h.rounds, call)
		}
	}
	h.listed = list.Calls
}

// askAll starts one web client for each buyer. The function that it returns waits for their answers.
func (h *handovers) askAll(body func(buyer int) string) (answered func(want string)) {
	answers := make(chan string, buyers)
	var clients sync.WaitGroup
	h.t.Cleanup(clients.Wait)
	for buyer := range buyers {
		clients.Go(func() {
			answer, err := h.persist(h.t.Context(), buyer, body(buyer))
			if err != nil && h.t.Context().Err() == nil {
				h.t.Errorf("the web client with %s: %v", body(buyer), err)
			}
			answers <- answer
		})
	}
	return func(want string) {
		h.t.Helper()
		for range buyers {
			if got := wait.Receive(h.t, "the answer to a web client", answers); got != want {
				h.t.Fatalf("in round %d a web client gets %q, want %q", h.rounds, got, want)
			}
		}
	}
}

// persist asks until it has an answer, as the manual tells web clients to. Every second one only waits for the commit, and then at the place
// of its answer.
func (h *handovers) persist(ctx context.Context, buyer int, body string) (answer string, err error) {
	method, path := http.MethodPost, fmt.Sprint("/http/shop/buyer/b-", buyer)
	for {
		r, err := http.NewRequestWithContext(ctx, method, "http://"+*h.front.Load()+path, nil)
		if err != nil {
			return "", err
		}
		if method == http.MethodPost {
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Idempotency-Key", fmt.Sprintf("%x", body))
		}
		if method == http.MethodPost && buyer%2 == 1 {
			r.Header.Set("Prefer", "respond-async")
		}
		switch status, place, text := exchange(r); status {
		case http.StatusOK:
			return text, nil
		case http.StatusAccepted:
			method, path = http.MethodGet, place
		case 0, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		default:
			return "", fmt.Errorf("%s %s has the answer %d %s", method, path, status, text)
		}
		if !process.Pause(ctx, 50*time.Millisecond) {
			return "", ctx.Err()
		}
	}
}

// exchange makes a request. Status 0 means that the connection broke.
func exchange(r *http.Request) (status int, location, body string) {
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, "", ""
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, "", ""
	}
	return response.StatusCode, response.Header.Get("Location"), string(text)
}
