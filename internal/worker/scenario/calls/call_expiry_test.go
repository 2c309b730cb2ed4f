package calls

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A tokenLab has a function with a token that expires, both as a state and as an entry. Without a
// token, the function makes one and publishes "new". With a token, it does what the message says.
type tokenLab struct {
	*lab.Lab
	direct, byTime bool
	life           time.Duration // 0: ten seconds
	call           string        // the time-out of a call; empty: 4s

	token   *statefun.ValueSpec[string]
	entries *statefun.MapSpec[string, string]
	outage  atomic.Pointer[http.HandlerFunc] // answers in place of the function
	mended  atomic.Bool                      // the function no longer fails
}

func (l *tokenLab) obey(ctx *statefun.Context, m statefun.Message) error {
	token, err := l.token.Get(ctx)
	entry, _, unread := l.entries.Lookup(ctx, "k")
	result := "old"
	switch command := string(m.Bytes()); {
	case err != nil || unread != nil:
		return errors.Join(err, unread)
	case token != entry:
		result = "state and entry differ"
	case token == "":
		l.token.Set(ctx, "t")
		l.entries.Set(ctx, "k", "t")
		result = "new"
	case l.mended.Load():
	case command == "fail":
		return errors.New("the service refuses the token")
	case command == "busy":
		return &statefun.BusyError{}
	case command == "hang":
		<-ctx.Done()
		return ctx.Err()
	}
	ctx.Egress("test/out", statefun.KafkaRecord{Topic: "out", Key: ctx.Self().ID, Value: []byte(result)})
	return nil
}

// begin starts a worker, and gives the address ada a token.
func (l *tokenLab) begin(t *testing.T) {
	life := statefun.ExpireAfterWrite(cmp.Or(l.life, 10*time.Second))
	l.token, l.entries = statefun.Value[string]("token", life), statefun.MapOf("entries", statefun.String, life)
	handler, err := statefun.NewHandler(statefun.Function{Type: "test/f", States: []statefun.State{l.token, l.entries}, Invoke: l.obey})
	if err != nil {
		t.Fatal(err)
	}
	handler.Logger = slog.New(slog.DiscardHandler)
	server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if outage := l.outage.Load(); outage != nil {
			(*outage)(w, r)
			return
		}
		w.Header().Set("Statefun-Wiring", "0123456789abcdef")
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	spec := "\n  maxNumBatchRequests: 1\n  wiring: 0123456789abcdef\n  transport: {call: " + cmp.Or(l.call, "4s") + ", connect: 1s}"
	text := lab.Replaced("http://localhost:1/", server.URL+spec)
	if l.byTime {
		text = strings.Replace(text, "  id: app\n", "  id: app\n"+lab.ByTime, 1)
	}
	l.Lab = lab.New(t, lab.Setting{Module: text, Change: func(c *worker.Config) {
		c.Functions = nil
		if l.direct {
			c.Functions = statefun.InProcess(handler)
			e := &c.Module.Endpoints[0]
			e.URLPathTemplate, e.Transport = "", module.Transport{Kind: module.TransportInProcess, Call: e.Transport.Call}
		}
	}}, lab.Echo)
	l.Up()
	lab.PutFor(l.Lab, "ada", "look")
	l.Expect("ada", "new")
}

// hasAfter lets time pass, and compares the outputs of ada.
func (l *tokenLab) hasAfter(d time.Duration, want string) {
	l.T.Helper()
	time.Sleep(d)
	if got := strings.Join(l.Outputs()["ada"], " "); got != want {
		l.T.Fatalf("after %v the outputs are %q, want %q", d, got, want)
	}
}

func TestNoStateExpiresForAMessageWhileTheFunctionsOwnCodeFails(t *testing.T) {
	for i := range 12 {
		l, command := &tokenLab{direct: i%2 == 1, byTime: i/2%2 == 1}, []string{"fail", "busy", "hang"}[i/4]
		virtual.Subtest(t, fmt.Sprintf("%s, in process %t, by time %t", command, l.direct, l.byTime), func(t *testing.T) {
			l.begin(t)
			lab.PutFor(l.Lab, "ada", command)
			lab.PutFor(l.Lab, "ada", "look")
			for range 6 {
				lab.PutFor(l.Lab, "bob", "look") // Its answers show that the server is up.
				l.hasAfter(4*time.Second, "new")
			}
			lab.PutFor(l.Lab, "ada", "look") // Only this one is written after the expiry.
			l.mended.Store(true)
			l.hasAfter(30*time.Second, "new old old new")
		})
	}
}

func TestNoStateExpiresBehindACircuitThatTheCodeHasOpened(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := &tokenLab{}
		l.begin(t)
		for _, command := range []string{"look", "fail"} {
			l.PutMany("in", 0, 30, func(i int) (string, string) { return strconv.Itoa(i), command })
			time.Sleep(time.Second)
		}
		l.Says("its circuit opens")
		time.Sleep(30 * time.Second)
		l.mended.Store(true)
		time.Sleep(time.Minute)
		for i := range 30 {
			l.Expect(strconv.Itoa(i), "new", "old")
		}
	})
}

func TestAFailingMessageKeepsItsStateThroughARetryAndARestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := &tokenLab{}
		l.begin(t)
		lab.PutFor(l.Lab, "ada", "fail")
		l.hasAfter(20*time.Second, "new")
		retry(l.Lab, "ada")
		l.hasAfter(time.Second, "new")
		l.KillAndWipe()
		l.mended.Store(true)
		l.Up()
		l.Expect("ada", "new", "old")
	})
}

func TestAnOutageEndsNoStateForAWaitingMessage(t *testing.T) {
	refuse := func(status int, wiring, text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Statefun-Wiring", wiring)
			http.Error(w, text, status)
		}
	}
	for name, outage := range map[string]http.HandlerFunc{
		"no server":    refuse(502, "", ""),
		"rate limit":   refuse(429, "", ""),
		"drain":        refuse(429, "0123456789abcdef", "the server is stopping"),
		"older worker": refuse(429, "0123456789abcdef", "the worker does not offer the feature forget"),
		"other code":   refuse(500, "fedcba9876543210", "KeyError"),
		"frozen":       func(http.ResponseWriter, *http.Request) { time.Sleep(5 * time.Second) },
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := &tokenLab{}
			l.begin(t)
			l.outage.Store(&outage)
			lab.PutFor(l.Lab, "ada", "look")
			l.hasAfter(20*time.Second, "new")
			l.showsExpired(1)
			l.outage.Store(new(refuse(500, "0123456789abcdef", "the database is not ready yet")))
			l.hasAfter(3*time.Second, "new")
			l.outage.Store(nil)
			l.Expect("ada", "new", "old")
			l.showsExpired(0)
		})
	}
}

// showsExpired checks how often operators see the state of ada, and how often its entry.
func (l *tokenLab) showsExpired(want int) {
	l.T.Helper()
	states, err := l.Worker.Control().State(l.T.Context(), lab.FunctionAt("ada"))
	if err != nil || len(states)-len(control.WithoutExpired(states)) != want {
		l.T.Errorf("the states are %+v, %v; want %d expired", states, err, want)
	}
	page, err := l.Worker.Control().Entries(l.T.Context(), lab.FunctionAt("ada"), control.EntryQuery{State: "entries", Span: mapstate.All, Limit: 9})
	if err != nil || len(page.Entries) != want || want > 0 && !page.Entries[0].Expired {
		l.T.Errorf("the entries are %+v, %v; want %d expired", page.Entries, err, want)
	}
	if _, has := l.View("ada").Values["token"]; has {
		l.T.Error("a program's view has the expired state")
	}
}
