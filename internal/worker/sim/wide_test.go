package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/programs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The programs of this file have long runs of records for one address, which those of package programs
// lack. An id is the seed of its program. No two events of an id lie within two seconds, so only one
// order is right, and the last record comes behind all timers.
const (
	wideRecords = 60
	wideStep    = 40 * time.Second
)

const (
	failedCalls   = "statefun_function_failures_total"
	narrowedCalls = "statefun_worker_narrowed_calls_total"
)

var (
	wideHash    = statefun.Value[int64]("hash")
	wideWritten = statefun.Value[int64]("written", statefun.ExpireAfterWrite(321*time.Second))
	wideCalled  = statefun.Value[int64]("called", statefun.ExpireAfterInvoke(361*time.Second))
	wideSeen    = statefun.MapOf("seen", statefun.String, statefun.ExpireAfterWrite(401*time.Second))
)

// runWide publishes all that a message finds. Positive numbers are records, which act at random.
func runWide(ctx *statefun.Context, value string) error {
	n, _ := strconv.ParseInt(value, 10, 64)
	seed, _ := strconv.ParseUint(ctx.Self().ID, 10, 64)
	random := rand.New(rand.NewPCG(seed, uint64(n)))
	hash, _ := wideHash.Get(ctx)
	written, _ := wideWritten.Get(ctx)
	called, _ := wideCalled.Get(ctx)
	seen, err := wideSeen.Range(ctx, statefun.Range{Limit: 10})
	if err != nil {
		return err
	}
	wideHash.Set(ctx, hash*31+n)
	ctx.Egress("test/out", statefun.KafkaRecord{Topic: "out", Key: ctx.Self().String(), Value: fmt.Append(nil, n, hash, written, called, seen)})
	next := programs.TypeName(1).At(ctx.Self().ID)
	switch {
	case ctx.Self() == next && random.IntN(3) == 0:
		wideWritten.Set(ctx, n)
		wideCalled.Set(ctx, n)
	case ctx.Self() == next:
	case n == wideRecords:
		ctx.Send(next, programs.Message.Of(value))
	case n > 0:
		actWide(ctx, n, random.IntN(10+10*int(seed%3)), time.Duration(random.IntN(6))*wideStep+time.Duration(2+n%18*2)*time.Second)
	}
	return nil
}

func actWide(ctx *statefun.Context, n int64, act int, delay time.Duration) {
	later := programs.Message.Of(fmt.Sprint(-n))
	switch act {
	case 0:
		ctx.SendAfter(delay, ctx.Self(), later)
	case 1:
		now, _ := ctx.MessageTime()
		ctx.SendAt(now.Add(delay), ctx.Self(), later)
	case 2, 3:
		ctx.Cancel("t")
		ctx.SendAfterWithToken(delay, ctx.Self(), later, "t")
	case 4:
		ctx.Send(ctx.Self(), later)
	case 5, 6:
		ctx.Send(programs.TypeName(1).At(ctx.Self().ID), later)
	case 7:
		wideWritten.Set(ctx, n)
	case 8:
		wideSeen.Set(ctx, fmt.Sprint(n%3), "")
	case 9:
		if n%4 == 0 {
			ctx.Forget()
		}
	}
}

// wideRun says how a backlog of such programs is worked off.
type wideRun struct {
	first, count  uint64
	remote, crash bool
	timeout       time.Duration
	endpoint      string // further keys
	before        func(ctx *statefun.Context, value string) error
	intercept     func(*protocol.Request) error   // of a function in process
	wrap          func(http.Handler) http.Handler // of a remote one
}

func ignoreFurther(r *protocol.Request) error {
	r.Further = protocol.Further{}
	return nil
}

func (r wideRun) newLab(t *testing.T) *lab.Lab {
	handler, err := statefun.NewHandler(statefun.Function{
		Type: programs.Namespace + "/*", States: []statefun.State{wideHash, wideWritten, wideCalled, wideSeen},
		Invoke: statefun.ByType(statefun.On(programs.Message, func(ctx *statefun.Context, value string) error {
			if r.before != nil {
				if err := r.before(ctx, value); err != nil {
					return err
				}
			}
			return runWide(ctx, value)
		})),
	})
	if err != nil {
		t.Fatal(err)
	}
	serve := func(ctx context.Context, request *protocol.Request, a *protocol.Answer) error {
		time.Sleep(5 * time.Millisecond)
		if r.intercept != nil {
			if err := r.intercept(request); err != nil {
				return err
			}
		}
		return statefun.InProcess(handler)(ctx, request, a)
	}
	module := lab.Replaced("  id: app\n", "  id: app\n"+lab.ByTime) + strings.Replace(moduleOfPrograms(programs.NewGroup(0, 1)), "{functions:", "{"+r.endpoint+"functions:", 1)
	l := lab.New(t, lab.Setting{Module: module, Topics: programs.Topics(""), Change: func(c *worker.Config) {
		c.Functions = serve
		*c = lab.InProcess(*c)
		for i := range c.Module.Endpoints {
			c.Module.Endpoints[i].Transport.Call = cmp.Or(r.timeout, time.Second)
		}
	}}, nil)
	if r.remote {
		var served http.Handler = handler
		if r.wrap != nil {
			served = r.wrap(handler)
		}
		server := memnet.NewServer(served)
		t.Cleanup(server.Close)
		lab.NewModuleFile(l, strings.ReplaceAll(module, "http://localhost:1/", server.URL))
	}
	return l
}

// play returns the output of each address, with its timestamps.
func (r wideRun) play(t *testing.T) (l *lab.Lab, got programs.Results) {
	l = r.newLab(t)
	began := time.Now().Add(-2 * time.Hour)
	var backlog []*kgo.Record
	for n := 1; n <= wideRecords; n++ {
		for i := range r.count {
			at := began.Add(time.Duration(n+n/wideRecords*6) * wideStep)
			backlog = append(backlog, &kgo.Record{Topic: programs.Topics("")[0], Partition: int32(i % 2), Timestamp: at, Key: fmt.Append(nil, r.first+i), Value: fmt.Append(nil, n)})
		}
	}
	if err := l.Manual.ProduceSync(t.Context(), backlog...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	l.Up()
	if r.crash {
		wait.Every(5*time.Millisecond, wait.Patience, func() bool { return l.Metric("statefun_function_inputs_total") > float64(len(backlog)/2) })
		l.Kill()
		l.Up()
	}
	ended := uint64(0)
	wait.Every(time.Second, 3*wait.Patience, func() bool {
		got, ended = programs.Results{}, 0
		for _, record := range l.Read("out") {
			got[string(record.Key)] = append(got[string(record.Key)], fmt.Sprintf("%s at %v", record.Value, record.Timestamp.Sub(began).Round(time.Second)))
			if strings.HasPrefix(string(record.Value), fmt.Sprint(wideRecords, " ")) {
				ended++
			}
		}
		return ended == 2*r.count
	})
	if ended != 2*r.count {
		t.Fatalf("%d of %d addresses have come to their end", ended, 2*r.count)
	}
	return l, got
}

// narrow returns the run with an SDK that ignores further messages.
func (r wideRun) narrow() wideRun {
	return wideRun{first: r.first, count: r.count, endpoint: r.endpoint, before: r.before, intercept: ignoreFurther}
}

func (r wideRun) expect(t *testing.T, want programs.Results) *lab.Lab {
	l, got := r.play(t)
	for address := range want {
		if !slices.Equal(got[address], want[address]) {
			t.Fatalf("%s:\nwide   %q\nnarrow %q", address, got[address], want[address])
		}
	}
	return l
}

func (r wideRun) compare(t *testing.T) (narrow, wide *lab.Lab) {
	narrow, want := r.narrow().play(t)
	return narrow, r.expect(t, want)
}

func TestRandomProgramsGiveTheSameInWideAndNarrowCalls(t *testing.T) {
	t.Parallel()
	together := *programsTogether
	for i := range max(3, (*programsCount+together-1)/together) {
		r := wideRun{first: *programsFirst + i*together, count: together, remote: i%3 == 1, crash: i%3 == 2}
		virtual.Subtest(t, fmt.Sprint("seed=", r.first), func(t *testing.T) {
			narrow, wide := r.compare(t)
			const calls = "statefun_function_invocations_total"
			if few, many := wide.Metric(calls), narrow.Metric(calls); few >= many || wide.Metric(narrowedCalls) > 0 {
				t.Errorf("%v wide calls for %v narrow ones, or some have failed", few, many)
			}
		})
	}
}

// atRecords does something at two records of each id.
func atRecords(do func(*statefun.Context, string) error) func(*statefun.Context, string) error {
	return func(ctx *statefun.Context, value string) error {
		if value == "17" || value == "43" {
			return do(ctx, value)
		}
		return nil
	}
}

func TestAWideCallCausesNoFailureOfItsOwn(t *testing.T) {
	t.Parallel()
	fail := func(*statefun.Context) error { return lab.ErrFlaky }
	for name, c := range map[string]struct {
		fault  func(*statefun.Context) error
		remote bool
	}{
		"a record fails":          {fault: fail},
		"a record fails remotely": {fault: fail, remote: true},
		"a record hangs":          {fault: func(ctx *statefun.Context) error { <-ctx.Done(); return ctx.Err() }},
		"an answer is refused": {fault: func(ctx *statefun.Context) error {
			for range 2 {
				ctx.SendAfterWithToken(time.Hour, ctx.Self(), programs.Message.Of("0"), "twice")
			}
			return nil
		}},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			var tried sync.Map
			r := wideRun{count: 4, remote: c.remote, endpoint: "maxAttempts: 1, ", timeout: 200 * time.Millisecond}
			_, want := r.narrow().play(t)
			r.before = atRecords(func(ctx *statefun.Context, value string) error {
				if _, again := tried.LoadOrStore(ctx.Self().ID+" "+value, true); again {
					return nil
				}
				return c.fault(ctx)
			})
			l := r.expect(t, want)
			// A fault counts as a failure only if it has come in a narrow call.
			if failed, repeated := l.Metric(failedCalls), l.Metric(narrowedCalls); repeated == 0 || failed+repeated > float64(2*r.count) {
				t.Errorf("%d faults have led to %v failures and %v narrow repeats", 2*r.count, failed, repeated)
			}
		})
	}
	for name, r := range map[string]wideRun{
		"a record is invalid": {remote: true, before: atRecords(func(*statefun.Context, string) error {
			return &invoker.Invalid{Err: &statefun.InvalidMessageError{Err: lab.ErrFlaky}} // The outer one is for a function in process.
		})},
		"the SDK refuses the field": {intercept: func(r *protocol.Request) error {
			if len(r.Further.Invocations) > 0 {
				return lab.ErrFlaky
			}
			return nil
		}},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			r.count, r.endpoint = 4, "maxAttempts: 1, "
			narrow, wide := r.compare(t)
			if wide.Metric(failedCalls) != narrow.Metric(failedCalls) || wide.Metric(narrowedCalls) == 0 {
				t.Errorf("%v failures in place of %v, or no wide call has failed", wide.Metric(failedCalls), narrow.Metric(failedCalls))
			}
		})
	}
}

func TestARecordThatBlocksTheServerCostsNoEarlierOne(t *testing.T) {
	t.Parallel()
	const blocker = 4
	for _, policy := range []string{"retry", "skip", "dead-letter"} {
		virtual.Subtest(t, policy, func(t *testing.T) {
			var blockedUntil atomic.Int64
			first := programs.TypeName(0).At("0")
			l, got := wideRun{
				count: 1, endpoint: "onFailure: " + policy + ", maxAttempts: 1, ",
				before: func(ctx *statefun.Context, value string) error {
					if value == fmt.Sprint(blocker) {
						blockedUntil.CompareAndSwap(0, time.Now().Add(10*time.Second).UnixMilli())
					}
					if ctx.Self() == first && time.Now().UnixMilli() < blockedUntil.Load() {
						<-ctx.Done()
					}
					return ctx.Err()
				},
			}.play(t)
			if policy == "retry" && l.Metric(narrowedCalls) == 0 {
				t.Error("the record has blocked no wide call")
			}
			for n := 1; n < blocker; n++ {
				if !slices.ContainsFunc(got[first.String()], func(output string) bool { return strings.HasPrefix(output, fmt.Sprint(n, " ")) }) {
					t.Errorf("record %d has no output", n)
				}
			}
		})
	}
}

// The SDKs of Flink StateFun make no offer, and may refuse a request with an unknown field.
func TestAServerThatMakesNoOfferGetsNoWideCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		withoutOffer := func(sdk http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				written := httptest.NewRecorder()
				sdk.ServeHTTP(written, r)
				answer, err := protocol.ParseAnswer(written.Body.Bytes())
				if err != nil || len(answer.Taken) > 0 {
					t.Errorf("the call was wide, or its answer cannot be read: %v", err)
				}
				answer.Taken = nil
				w.Header().Set("Content-Type", "application/octet-stream")
				w.Write(protocol.AppendAnswer(nil, &answer))
			})
		}
		wideRun{count: 2, remote: true, wrap: withoutOffer}.play(t)
	})
}

func TestCallsStayNarrowDuringACanary(t *testing.T) {
	t.Parallel()
	for name, endpoint := range map[string]string{"without": "", "with": `canary: {urlPathTemplate: "http://localhost:1//next", share: 50%}, `} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l, _ := wideRun{count: 6, remote: true, endpoint: endpoint}.play(t)
			messages, calls := l.Metric("statefun_function_inputs_total"), l.Metric("statefun_function_invocations_total")
			if wide := messages > calls; wide != (endpoint == "") {
				t.Errorf("%v calls had %v messages", calls, messages)
			}
			for _, version := range []string{"old", "canary"} {
				if endpoint != "" && l.Metric("statefun_canary_calls_total", "version", version) == 0 {
					t.Errorf("the version %q had no calls", version)
				}
			}
		})
	}
}

// Each record writes the state of its name, and the record "ask" also sends a request. Shortly before
// the last state expires by the records' time, only that one may be left.
func TestARequestInAWideCallMovesNoTTL(t *testing.T) {
	t.Parallel()
	for _, story := range []string{"before ask after", "before after ask"} {
		virtual.Subtest(t, story, func(t *testing.T) {
			names := strings.Fields(story)
			var together atomic.Bool
			serve := inProcessOf(t, []statefun.Function{askingFunction(names)})
			service := memnet.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			t.Cleanup(service.Close)
			module := lab.Replaced("  id: app\n", "  id: app\n"+lab.ByTime) + moduleOfPrograms(programs.NewGroup(0, 1)) +
				fmt.Sprintf("---\nkind: statefun-kafka.v1/http-egress\nspec: {id: test/bank, url: %q}\n", service.URL+"/")
			l := lab.New(t, lab.Setting{Module: module, Topics: programs.Topics(""), Change: func(c *worker.Config) {
				c.Functions = func(ctx context.Context, request *protocol.Request, a *protocol.Answer) error {
					time.Sleep(5 * time.Millisecond)
					err := serve(ctx, request, a)
					if len(a.Mutations) == len(names) {
						together.Store(true)
					}
					return err
				}
			}}, nil)
			at := time.Now().Add(-2 * time.Hour)
			var backlog []*kgo.Record
			for _, value := range slices.Concat([]string{"first"}, names, []string{"read"}) { // The first call is always narrow.
				if at = at.Add(10 * time.Second); value == "read" {
					at = at.Add(30*time.Minute - 15*time.Second)
				}
				backlog = append(backlog, &kgo.Record{Topic: programs.Topics("")[0], Timestamp: at, Key: []byte("k"), Value: []byte(value)})
			}
			if err := l.Manual.ProduceSync(t.Context(), backlog...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			l.Up()
			l.Reaches(1, "the outputs are", func() int { return len(l.Read("out")) })
			if left := string(l.Read("out")[0].Value); left != fmt.Sprint(names[2:]) || !together.Load() {
				t.Errorf("the states %s are left; one call has written all: %t", left, together.Load())
			}
		})
	}
}

func askingFunction(names []string) statefun.Function {
	f := statefun.Function{Type: programs.Namespace + "/*"}
	var actions []func(ctx *statefun.Context, value string) (has bool)
	for _, name := range names {
		state := statefun.Value[bool](name, statefun.ExpireAfterWrite(30*time.Minute))
		f.States = append(f.States, state)
		actions = append(actions, func(ctx *statefun.Context, value string) bool {
			if value == name {
				state.Set(ctx, true)
			}
			has, _ := state.Get(ctx)
			return has
		})
	}
	f.Invoke = statefun.ByType(statefun.On(programs.Message, func(ctx *statefun.Context, value string) error {
		var left []string
		for i, act := range actions {
			if act(ctx, value) {
				left = append(left, names[i])
			}
		}
		switch value {
		case "ask":
			ctx.Egress("test/bank", statefun.RequestType.Of(statefun.Request{Answer: new(false)}))
		case "read":
			ctx.Egress("test/out", statefun.KafkaRecord{Topic: "out", Value: fmt.Append(nil, left)})
		}
		return nil
	}))
	return f
}

func TestASlowFunctionTakesNoFurtherRecord(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var offered atomic.Int64
		l, _ := wideRun{
			count: 2, endpoint: "maxAttempts: 1, ",
			before:    func(*statefun.Context, string) error { time.Sleep(200 * time.Millisecond); return nil },
			intercept: func(r *protocol.Request) error { offered.Add(int64(min(len(r.Further.Invocations), 1))); return nil },
		}.play(t)
		if failed := l.Metric(failedCalls) + l.Metric(narrowedCalls); failed > 0 || offered.Load() == 0 || offered.Load() > 30 {
			t.Errorf("%v calls have failed, and %d were wide", failed, offered.Load())
		}
	})
}

func TestASlowFunctionThatSkipsFailuresLosesNothingInABacklog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := wideRun{count: 2, endpoint: "onFailure: skip, maxAttempts: 1, "}
		_, want := r.narrow().play(t)
		r.before = func(*statefun.Context, string) error { time.Sleep(200 * time.Millisecond); return nil }
		if failed := r.expect(t, want).Metric(failedCalls); failed > 0 {
			t.Errorf("%v calls have failed", failed)
		}
	})
}
