package httpin

import (
	"context"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// change commits a state of c-7 and tells the owner. Without a text it deletes the state.
func (a *application) change(name, typename, text string) {
	key := state.ValueKey(protocol.Address{Type: account, ID: "c-7"}, name)
	if text == "" {
		a.mu.Lock()
		delete(a.rows, string(key))
		a.mu.Unlock()
	} else {
		a.store("c-7", name, typename, text)
	}
	a.owner.Load().Stored([]state.Row{{Key: key}})
}

func (w *fake) etag() string { return w.request("GET", pay, "").answer.Header().Get("ETag") }

func (w *fake) watch(etag string) *client {
	return w.request("GET", pay, "", "If-None-Match", etag, "Prefer", "wait=25")
}

func TestAWatchGetsTheFirstValueEachChangeAndTheDeletion(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, a *application, w *fake) {
		for _, balance := range []string{"1", "2"} {
			etag := w.etag()
			c := w.watch("W/" + etag)
			a.change("secret", values.Long, balance)
			time.Sleep(20 * time.Second)
			c.waits()
			a.change("balance", values.Long, balance)
			c.reads(`{"balance":` + balance + `}`)
			w.watch(etag).reads(`{"balance":` + balance + `}`) // the change came between two requests
		}
		c, star := w.watch(w.etag()), w.watch("*")
		a.change("balance", "", "")
		c.has(404, "ETag", noStateETag)
		star.has(404)
	})
}

func TestAWatchWithoutAChangeEndsWithItsWaitAndIsNoTrouble(t *testing.T) {
	readAtBoth(t, unchanged, func(t *testing.T, a *application, w *fake) {
		for _, status := range []int{404, 304} {
			w.request("GET", pay, "", "If-None-Match", w.etag()).has(status, appliedHeader, "")
			c := w.request("GET", pay, "", "If-None-Match", w.etag(), "Prefer", "wait=100")
			time.Sleep(30*time.Second - 1)
			c.waits()
			if troubles := w.Hindrances("w"); len(troubles) > 0 || w.WaitingClients() > 0 {
				t.Errorf("operators are told of a waiting client: %+v", troubles)
			}
			time.Sleep(time.Nanosecond)
			c.has(status, appliedHeader, "wait=30")
			a.change("balance", values.Long, "1")
		}
		w.request("GET", pay+"0", "", "Prefer", "wait=5").has(404, appliedHeader, "")
	})
}

// afterRead is a worker that does something after each read of its store.
type afterRead struct {
	*fake
	then func()
}

func (d afterRead) States(ctx context.Context, partition int32, a protocol.Address, names []string, visit func(string, state.Value) error) error {
	defer d.then()
	return d.fake.States(ctx, partition, a, names, visit)
}

func TestAWatchFindsAChangeJustAfterItsRead(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, a *application, w *fake) {
		owner := a.owner.Load()
		owner.worker = afterRead{owner, func() { a.change("balance", values.Long, "1") }}
		w.watch(noStateETag).reads(`{"balance":1}`)
	})
}

func TestTheSameValueInEachCommitCausesFewReads(t *testing.T) {
	readAtBoth(t, unchanged, func(t *testing.T, a *application, w *fake) {
		var reads atomic.Int64
		owner := a.owner.Load()
		owner.worker = afterRead{owner, func() { reads.Add(1) }}
		a.change("balance", values.Long, "1")
		c := w.watch(w.etag())
		for range 1000 {
			a.change("balance", values.Long, "1")
			time.Sleep(time.Millisecond)
		}
		a.change("balance", values.Long, "2")
		time.Sleep(longestPause)
		c.reads(`{"balance":2}`)
		if reads.Load() > 15 {
			t.Errorf("1000 commits have caused %d reads", reads.Load())
		}
	})
}

func TestAWatchFollowsItsPartition(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, a *application, w *fake) {
		third := a.join("third", withRead)
		c := w.watch(w.etag())
		for _, next := range []*fake{nil, a.workers["other"], a.workers["owner"], third} {
			if old := a.owner.Load(); old != nil { // a worker refuses reads before it calls Moved
				old.do(func() { old.task = nil })
			}
			a.own(next)
			time.Sleep(2 * time.Second)
			c.waits()
		}
		a.change("balance", values.Long, "1")
		c.reads(`{"balance":1}`)
	})
}

func TestAWorkerThatStopsEndsItsWatchesAtOnce(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, a *application, w *fake) {
		a.change("balance", values.Long, "1")
		c := w.watch(w.etag())
		w.close()
		c.gets(304, "")
	})
}

func TestAWatchAsksAgainIfTheOwnerHasNotWaited(t *testing.T) {
	inBubble(t, func(t *testing.T, a *application, _ *fake) {
		a.own(a.join("owner", withRead))
		w := a.join("b", withRead)
		var asked atomic.Int64
		w.ForwardBy(transport(func(r *http.Request) (*http.Response, error) {
			asked.Add(1)
			r.Header.Set(forwardedHeader, strings.ReplaceAll(r.Header.Get(forwardedHeader), "watch=", "unknown="))
			return hopsOf(a).RoundTrip(r)
		}))
		for _, balance := range []string{"1", "2"} {
			c := w.watch(w.etag())
			time.Sleep(9 * time.Second)
			c.waits()
			a.store("c-7", "balance", values.Long, balance)
			time.Sleep(time.Second)
			c.reads(`{"balance":` + balance + `}`)
		}
		if asked.Load() > 84 {
			t.Errorf("the owner was asked %d times in 20 s", asked.Load())
		}
	})
}

func TestWatchesLeavePlacesForOthersAndNothingBehind(t *testing.T) {
	readAtBoth(t, func(in *module.HTTPIngress) { in.MaxOpen = 6 }, func(t *testing.T, a *application, w *fake) {
		for range 2 {
			first, second := w.watch(noStateETag), w.watch(noStateETag)
			w.watch(noStateETag).gets(503, "2 reads wait for a change already")
			w.request("POST", pay, "1").gets(200, "1")
			w.request("GET", pay, "").gets(404, "")
			if waiting, open, reads := gauge(t, w, "waiting_reads"), gauge(t, w, "open_requests"), gauge(t, w, "open_reads"); waiting != 2 || open != 2 || reads != 0 {
				t.Errorf("%v reads wait, %v requests are open and %v are in the store; want 2, 2 and 0", waiting, open, reads)
			}
			first.cancel()
			second.cancel()
			synctest.Wait()
		}
		owner := a.owner.Load()
		owner.watchers.mu.Lock()
		defer owner.watchers.mu.Unlock()
		if left, refused := len(owner.watchers.byKey), count(t, w, outcomeWatches); left > 0 || owner.watchers.count.Load() != 0 || refused != 2 {
			t.Fatalf("%d keys are still watched, and %v watches were refused", left, refused)
		}
		owner.Stored([]state.Row{{}}) // a commit does not even take the lock
	})
}

func TestTheStatusOfARunTellsItsEnd(t *testing.T) {
	readAtBoth(t, func(in *module.HTTPIngress) { in.Functions[0].Read = []string{"status"} }, func(_ *testing.T, a *application, w *fake) {
		a.change("ended", "shop/Ended", `{"state":"of a plain function"}`)
		w.request("GET", pay, "").gets(404, "")
		const failure, since = `"result":{"type":"statefun.workflow/Failure","value":{"reason":"no","raised":"hidden"}}`, `"since":"1970-01-01T00:00:00Z"`
		for _, end := range [][2]string{
			{`"state":"done","at":1500,"shown":[1],"result":{"value":{"reason":"hidden"}}`, `"state":"done","since":"1970-01-01T00:00:01.500000Z","shown":[1]`},
			{`"state":"done","cancel":true`, `"state":"done",` + since + `,"reason":"it was cancelled, but has gone on to its end"`},
			{`"state":"cancelled",` + failure, `"state":"cancelled",` + since + `,"reason":"no"`},
			{`"state":"failed","cancel":true,` + failure, `"state":"failed",` + since + `,"reason":"no (it was also cancelled)"`},
		} {
			c := w.watch(w.etag())
			a.change("ended", workflow.EndedType, "{"+end[0]+"}")
			c.reads(`{"status":{` + end[1] + `}}`)
		}
		a.change("ended", workflow.EndedType, `[]`)
		w.request("GET", pay, "").gets(502, "the end of the run cannot be read")
		a.change("status", workflow.StatusType, `{"state":"running"}`)
		w.request("GET", pay, "").reads(`{"status":{"state":"running"}}`)
	})
}

func TestAWatchWaitsThoughAProxyHasChangedTheETag(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, a *application, w *fake) {
		for _, spelling := range []string{`"TAG-gzip"`, `W/"TAG-br"`, `"TAG--gzip"`, `"TAG;gzip"`, `TAG`} {
			a.change("balance", "", "")
			for _, balance := range []string{"1", "2"} {
				c := w.watch(strings.Replace(spelling, "TAG", strings.Trim(w.etag(), `"`), 1))
				c.waits()
				a.change("balance", values.Long, balance)
				c.reads(`{"balance":` + balance + `}`)
			}
		}
	})
}

// reloadable is a worker whose list under read can change while requests wait.
type reloadable struct {
	*fake
	read atomic.Pointer[[]string]
}

func (r *reloadable) Readable(string, protocol.TypeName) []string { return *r.read.Load() }

func TestAWatchGetsNoStateThatAReloadHasTakenAway(t *testing.T) {
	readAtBoth(t, unchanged, func(t *testing.T, a *application, w *fake) {
		worker := &reloadable{fake: w}
		w.worker = worker
		for i := range fewestFailures {
			worker.read.Store(&[]string{"balance", "limit"})
			c := w.watch(w.etag())
			worker.read.Store(&[]string{"limit"})
			a.change("balance", values.String, strings.Repeat("x", i+1))
			c.gets(503, "a reload has taken")
		}
		if troubles := w.Hindrances("w"); len(troubles) > 0 {
			t.Errorf("operators are told of their own change: %+v", troubles)
		}
	})
}

func TestAWatchGetsNothingAfterItsTokenWasRemoved(t *testing.T) {
	readAtBoth(t, func(in *module.HTTPIngress) { withHook(t)(in); in.MaxBodyBytes = 4 * heldAnswer }, func(t *testing.T, a *application, w *fake) {
		c := w.request("GET", pay+"?access_token=s3%3Acret", "", "If-None-Match", noStateETag, "Prefer", "wait=25")
		if err := os.WriteFile(w.servers[0].Tokens, []byte("shop view "+strings.Repeat("0", 64)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		c.waits()
		a.change("balance", values.String, strings.Repeat("x", 2*heldAnswer))
		c.gets(401, "token file")
	})
}
