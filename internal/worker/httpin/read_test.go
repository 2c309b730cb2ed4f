package httpin

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func withRead(in *module.HTTPIngress) { in.Functions[0].Read = []string{"balance", "limit"} }

// store commits a state of shop/account, whose value is given as text.
func (a *application) store(id, name, typename, text string) {
	a.t.Helper()
	value, err := values.Encode(typename, text)
	if err != nil {
		a.t.Fatal(err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rows[string(state.ValueKey(protocol.Address{Type: account, ID: id}, name))] = state.AppendValue(nil, state.Value{Type: typename, Bytes: value})
}

// readAtBoth runs a test of reads at the owner, and at a worker that forwards them.
func readAtBoth(t *testing.T, change func(*module.HTTPIngress), test func(t *testing.T, a *application, w *fake)) {
	for _, asked := range []string{"owner", "other"} {
		t.Run(asked, func(t *testing.T) {
			inBubble(t, func(t *testing.T, a *application, _ *fake) {
				for _, name := range []string{"owner", "other"} {
					a.join(name, func(in *module.HTTPIngress) { withRead(in); change(in) })
				}
				a.own(a.workers["owner"])
				test(t, a, a.workers[asked])
			})
		})
	}
}

func unchanged(*module.HTTPIngress) {}

// reads checks that a client gets exactly this body with status 200.
func (c *client) reads(body string) {
	c.t.Helper()
	c.gets(200, "")
	if got := c.answer.Body.String(); got != body || !json.Valid([]byte(got)) || c.answer.Header().Get("Content-Type") != "application/json" {
		c.t.Errorf("read %.200s with the headers %v, want %.200s", got, c.answer.Header(), body)
	}
}

func TestAReadHasTheNamedStatesThatHaveValues(t *testing.T) {
	readAtBoth(t, unchanged, func(t *testing.T, a *application, w *fake) {
		a.store("c-7", "secret", values.String, "hidden")
		w.request("GET", "/shop/account/c-7", "").gets(404, "none of the states")
		a.store("c-7", "limit", values.Long, "0")
		w.request("GET", "/shop/account/c-7", "").reads(`{"limit":0}`)
		a.store("c-7", "balance", values.Long, "500")
		w.request("GET", "/shop/account/c-7?_=17&state=secret", "").reads(`{"balance":500,"limit":0}`)
		w.request("GET", "/shop/account/c-7?request=", "").gets(404, "no such request")
		w.request("GET", "/shop/log/c-7", "").gets(404, "no such request")
		if read, none := count(t, w, outcomeRead), count(t, w, outcomeNoState); read != 2 || none != 1 {
			t.Errorf("the metrics count %v reads and %v without states, want 2 and 1", read, none)
		}
		for _, id := range []string{"a/b", "a b?c#d&e", "100%", "ü😀", "..", "/", "\x00\n"} {
			a.store(id, "balance", values.String, id)
			text, _ := json.Marshal(id)
			w.request("GET", "/shop/account/"+url.PathEscape(id), "").reads(`{"balance":` + string(text) + `}`)
		}
		w.request("GET", "/shop/account/%ff", "").gets(400, "UTF-8")
	})
}

func TestAValueIsReadAsStoredOrRefusedByName(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, a *application, w *fake) {
		for _, c := range [][3]string{
			{values.Long, "-9223372036854775808", "-9223372036854775808"}, {values.Int, "-7", "-7"}, {values.Bool, "false", "false"},
			{values.Double, "1e+21", "1e+21"}, {values.Double, "-0", "-0"}, {values.Float, "0.1", "0.1"},
			{values.Double, "NaN", `"NaN"`}, {values.Double, "Inf", `"+Inf"`}, {values.Float, "-Inf", `"-Inf"`},
			{values.String, "", `""`}, {values.String, "17", `"17"`}, {values.String, "a\"\n", `"a\"\n"`},
			{"shop/json", `{"n": [123456789012345678901234567890, 1.10]}`, `{"n":[123456789012345678901234567890,1.10]}`},
			{"shop/json", `"paid"`, `"paid"`}, {"shop/json", "null", "null"}, {"shop/Cart", `[1, 2]`, `[1,2]`},
			{"shop/Note", `1,"secret":2`, `"1,\"secret\":2"`}, {"shop/Note", "", `""`},
			{"shop/bytes", "123", `"MTIz"`}, {"shop/bytes", "\xff", `"/w=="`}, {"type.googleapis.com/shop.Cart", "\x08\x01", `"CAE="`},
		} {
			a.store("c-7", "balance", c[0], c[1])
			w.request("GET", "/shop/account/c-7", "").reads(`{"balance":` + c[2] + `}`)
		}
		for _, typename := range []string{"shop/Packed", values.String} {
			a.store("c-7", "limit", typename, "\xff")
			w.request("GET", "/shop/account/c-7", "").gets(502, `state \"limit\", of type `+typename)
		}
	})
}

func TestAReadRefusesAMapByName(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, a *application, w *fake) {
		a.store("c-7", "limit", mapstate.Type("text", "shop/bytes"), "0123456789abcdef")
		w.request("GET", "/shop/account/c-7", "").gets(502, `state \"limit\" is a map`)
	})
}

func TestAReadHasAtMostMaxBody(t *testing.T) {
	const most = 3 * heldAnswer
	readAtBoth(t, func(in *module.HTTPIngress) { in.MaxBodyBytes = most }, func(_ *testing.T, a *application, w *fake) {
		text := strings.Repeat("x", most-len(`{"limit":""}`))
		a.store("c-7", "limit", values.String, text)
		w.request("GET", "/shop/account/c-7", "").reads(`{"limit":"` + text + `"}`)
		a.store("c-7", "limit", values.String, text+"x")
		w.request("GET", "/shop/account/c-7", "").gets(502, `with state \"limit\" the answer has more than 98304 bytes`)
	})
}

func TestAClientThatHasTheStatesGets304(t *testing.T) {
	readAtBoth(t, unchanged, func(t *testing.T, a *application, w *fake) {
		w.request("GET", "/shop/account/c-7", "", "If-None-Match", "*").gets(404, "")
		a.store("c-7", "balance", values.Long, "500")
		etag := w.request("GET", "/shop/account/c-7", "").answer.Header().Get("ETag")
		a.store("c-7", "secret", values.Long, "1")
		for _, given := range []string{etag, "W/" + etag, `"a,b", ` + etag + ` ,"c"`, "*"} {
			c := w.request("GET", "/shop/account/c-7", "", "If-None-Match", given)
			c.gets(304, "")
			if h := c.answer.Header(); c.answer.Body.Len() > 0 || h.Get("ETag") != etag || h.Get("Cache-Control") != "private, no-cache" {
				t.Errorf("If-None-Match: %s got %v and %q", given, h, c.answer.Body)
			}
		}
		w.request("GET", "/shop/account/c-7", "", "If-None-Match", `"a,*,b"`).gets(200, "500")
		if h := w.request("HEAD", "/shop/account/c-7", "").answer.Header(); h.Get("ETag") != etag || h.Get("Content-Length") != "15" {
			t.Errorf("HEAD got %v", h)
		}
		a.store("c-7", "balance", values.Long, "501")
		w.request("GET", "/shop/account/c-7", "", "If-None-Match", etag).reads(`{"balance":501}`)
	})
}

func TestWithoutAValueTypeClientsCanOnlyRead(t *testing.T) {
	readAtBoth(t, func(in *module.HTTPIngress) { in.Functions[0].ValueType = "" }, func(t *testing.T, a *application, w *fake) {
		for _, method := range []string{"POST", "PUT", "DELETE", "OPTIONS"} {
			c := w.request(method, "/shop/account/c-7", "1", "Content-Type", "application/vnd.shop/Pay", "WebHook-Request-Origin", "example.com")
			c.gets(405, "can only read")
			if allow := c.answer.Header().Get("Allow"); allow != "GET, HEAD" {
				t.Errorf("%s: Allow is %q", method, allow)
			}
		}
		sent := a.workers["a"].request("POST", "/shop/account/c-7", "1") // this worker's module still has a valueType
		time.Sleep(time.Minute)
		sent.gets(503, nothingAccepted)
		a.store("c-7", "balance", values.Long, "500")
		w.request("GET", "/shop/account/c-7", "").reads(`{"balance":500}`)
	})
}

func TestAReadNeedsATokenAlsoAtAnAnonymousFunction(t *testing.T) {
	readAtBoth(t, withHook(t), func(_ *testing.T, a *application, w *fake) {
		a.store("c-7", "balance", values.Long, "500")
		w.request("POST", "/shop/account/c-7", "1").gets(200, "1")
		w.request("GET", "/shop/account/c-7", "").gets(401, "token")
		w.request("HEAD", "/shop/account/c-7", "", "Authorization", "Bearer wrong").gets(401, "")
		w.request("GET", "/shop/account/c-7", "", "Authorization", "Bearer s3:cret").reads(`{"balance":500}`)
		w.request("GET", "/shop/account/c-7?access_token=s3:cret", "").reads(`{"balance":500}`)
	})
}

// Every client can send the header of a forwarded read to the admin address.
func TestTheHeaderOfWorkersOpensNoState(t *testing.T) {
	readAtBoth(t, withHook(t), func(t *testing.T, a *application, _ *fake) {
		a.store("c-7", "balance", values.Long, "500")
		a.store("c-7", "secret", values.Long, "500")
		for _, c := range []struct {
			state, token string
			status       int
		}{{"balance", "s3:cret", 200}, {"balance", "wrong", 401}, {"secret", "s3:cret", 404}} {
			r := httptest.NewRequest(http.MethodGet, "http://owner:9090/http/shop/account/c-7?"+readQuery, nil)
			r.Header.Set(forwardedHeader, (&forwarded{to: "owner", number: readNumber, path: "/", states: []string{c.state}}).header())
			r.Header.Set("Authorization", "Bearer "+c.token)
			answer, err := hopsOf(a).RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			if body, _ := io.ReadAll(answer.Body); answer.StatusCode != c.status || strings.Contains(string(body), "500") != (c.status == 200) {
				t.Errorf("%+v got status %d, %s", c, answer.StatusCode, body)
			}
		}
	})
}

func TestAnOwnerThatKnowsNoSuchReadCausesNo404(t *testing.T) {
	inBubble(t, func(_ *testing.T, a *application, owner *fake) {
		w := a.join("b", withRead)
		a.store("c-7", "limit", values.Long, "9")
		for _, owner.readable = range [][]string{nil, {"balance"}} {
			c := w.request("GET", "/shop/account/c-7", "")
			time.Sleep(time.Minute)
			c.gets(503, "the states cannot be read now: worker a does not take the request: its module does not name the same states")
		}
		owner.readable = []string{"secret", "limit", "balance"}
		a.store("c-7", "secret", values.Long, "1")
		w.request("GET", "/shop/account/c-7", "").reads(`{"limit":9}`)

		w.ForwardBy(says(404, outcomeNotFound, "no endpoint of the worker's module serves function shop/account"))
		w.do(w.Moved)
		c := w.request("GET", "/shop/account/c-7", "")
		time.Sleep(time.Minute)
		c.gets(503, "does not serve its function")
	})
}

func TestAReadWaitsForTheRestoreAndCountsForMaxOpen(t *testing.T) {
	readAtBoth(t, func(in *module.HTTPIngress) { in.MaxOpen = 1 }, func(_ *testing.T, a *application, w *fake) {
		owner := a.owner.Load()
		owner.do(func() { owner.restoring = true })
		c := w.request("GET", "/shop/account/c-7", "")
		time.Sleep(5 * time.Second)
		c.waits()
		w.request("GET", "/shop/account/c-8", "").gets(503, "maxOpen")
		time.Sleep(time.Minute)
		c.gets(503, "being restored")
		c = w.request("GET", "/shop/account/c-7", "")
		a.store("c-7", "balance", values.Long, "500")
		a.own(w)
		owner.do(func() { owner.restoring = false })
		time.Sleep(time.Second)
		c.reads(`{"balance":500}`)
	})
}

func TestAReadOfOtherStatesThanIfMatchNamesGets412(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, a *application, w *fake) {
		w.request("GET", "/shop/account/c-7", "", "If-Match", "*").gets(404, "")
		a.store("c-7", "balance", values.Long, "500")
		etag := w.request("GET", "/shop/account/c-7", "").answer.Header().Get("ETag")
		for given, status := range map[string]int{etag: 200, `"a", ` + etag: 200, "*": 200, "W/" + etag: 412, `"a"`: 412} {
			w.request("GET", "/shop/account/c-7", "", "If-Match", given).gets(status, "")
		}
		w.request("GET", "/shop/account/c-7", "", "If-Match", etag, "If-None-Match", etag).gets(304, "")
		w.request("GET", "/shop/account/c-7", "", "If-Match", `"a"`, "If-None-Match", etag).gets(412, "If-Match")
	})
}

func TestTheETagOfAReadIsNoConditionForAMessage(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, _ *application, w *fake) {
		for _, name := range conditionHeaders {
			w.request("POST", "/shop/account/c-7", "1", name, "*").gets(400, "cannot check "+name)
			w.request("POST", "/shop/log/c-7", "1", name, "*").gets(204, "") // nothing of it can be read
		}
	})
	readAtBoth(t, func(in *module.HTTPIngress) { in.Functions[0].Headers = []string{"if-match"} }, func(_ *testing.T, _ *application, w *fake) {
		w.request("POST", "/shop/account/c-7", "1", "If-Match", `"7"`).gets(200, "1") // the function compares it
	})
}

// slowDisk is a worker whose reads wait until the channel is closed.
type slowDisk struct {
	*fake
	ready chan struct{}
}

func (d slowDisk) States(ctx context.Context, partition int32, a protocol.Address, names []string, visit func(string, state.Value) error) error {
	<-d.ready
	return d.fake.States(ctx, partition, a, names, visit)
}

func TestReadsBeyondTheLimitWaitAndAreCounted(t *testing.T) {
	readAtBoth(t, unchanged, func(t *testing.T, a *application, w *fake) {
		owner := a.owner.Load()
		disk := slowDisk{owner, make(chan struct{})}
		owner.worker = disk
		a.store("c-7", "balance", values.Long, "500")
		for range readsAtOnce {
			owner.request("GET", "/shop/account/c-7", "").waits()
		}
		late := w.request("GET", "/shop/account/c-7", "")
		if open, limit := gauge(t, owner, "open_reads"), gauge(t, owner, "open_limit_reads"); open != readsAtOnce || limit != readsAtOnce {
			t.Errorf("%v of %v reads are open, want %d of as many", open, limit, readsAtOnce)
		}
		time.Sleep(time.Minute)
		late.gets(503, "the states cannot be read now: 64 reads wait for the worker's disk already")
		patient := w.request("GET", "/shop/account/c-7", "")
		close(disk.ready)
		patient.reads(`{"balance":500}`)
		if open, refused := gauge(t, owner, "open_reads"), count(t, w, outcomeReads); open != 0 || refused != 1 {
			t.Errorf("%v reads are open and %v were refused, want 0 and 1", open, refused)
		}
	})
}

func gauge(t *testing.T, w *fake, name string) float64 {
	t.Helper()
	families, err := w.registry.Gather()
	for _, f := range families {
		if f.GetName() == "statefun_http_ingress_"+name {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	t.Fatalf("there is no metric %s: %v", name, err)
	return 0
}
