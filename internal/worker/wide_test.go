package worker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/inprocess"
	"github.com/statefun-kafka/statefun-kafka/statefun"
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
	endpoint      string // further keys
	before        func(ctx *statefun.Context, value string) error
	intercept     func(*protocol.Request) error // of a function in process
}

func ignoreFurther(r *protocol.Request) error {
	r.Further = protocol.Further{}
	return nil
}

func (r wideRun) newLab(t *testing.T) *lab {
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
		return inprocess.Of(handler)(ctx, request, a)
	}
	module := replaced("  id: app\n", "  id: app\n"+byTime) + strings.Replace(moduleOfPrograms(programs.NewGroup(0, 1)), "{functions:", "{"+r.endpoint+"functions:", 1)
	l := newLab(t, setting{module: module, topics: programs.Topics(""), change: func(c *Config) {
		c.Functions = serve
		*c = inProcess(*c)
		for i := range c.Module.Endpoints {
			c.Module.Endpoints[i].Transport.Call = time.Second
		}
	}}, nil)
	if r.remote {
		server := memnet.NewServer(handler)
		t.Cleanup(server.Close)
		newModuleFile(l, strings.ReplaceAll(module, "http://localhost:1/", server.URL))
	}
	return l
}

// play returns the output of each address, with its timestamps.
func (r wideRun) play(t *testing.T) (l *lab, got programs.Results) {
	l = r.newLab(t)
	began := time.Now().Add(-2 * time.Hour)
	var backlog []*kgo.Record
	for n := 1; n <= wideRecords; n++ {
		for i := range r.count {
			at := began.Add(time.Duration(n+n/wideRecords*6) * wideStep)
			backlog = append(backlog, &kgo.Record{Topic: programs.Topics("")[0], Partition: int32(i % 2), Timestamp: at, Key: fmt.Append(nil, r.first+i), Value: fmt.Append(nil, n)})
		}
	}
	if err := l.manual.ProduceSync(t.Context(), backlog...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	l.up()
	if r.crash {
		wait.Every(5*time.Millisecond, wait.Patience, func() bool { return l.metric("statefun_function_inputs_total") > float64(len(backlog)/2) })
		l.kill()
		l.up()
	}
	ended := uint64(0)
	wait.Every(time.Second, 3*wait.Patience, func() bool {
		got, ended = programs.Results{}, 0
		for _, record := range l.read("out") {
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

// compare plays the run with an SDK that ignores further messages, and then as it is.
func (r wideRun) compare(t *testing.T) (narrow, wide *lab) {
	narrow, want := wideRun{first: r.first, count: r.count, endpoint: r.endpoint, before: r.before, intercept: ignoreFurther}.play(t)
	wide, got := r.play(t)
	for address := range want {
		if !slices.Equal(got[address], want[address]) {
			t.Fatalf("%s:\nwide   %q\nnarrow %q", address, got[address], want[address])
		}
	}
	return narrow, wide
}

func TestRandomProgramsGiveTheSameInWideAndNarrowCalls(t *testing.T) {
	t.Parallel()
	together := *programsTogether
	for i := range max(3, (*programsCount+together-1)/together) {
		r := wideRun{first: *programsFirst + i*together, count: together, remote: i%3 == 1, crash: i%3 == 2}
		virtual.Subtest(t, fmt.Sprint("seed=", r.first), func(t *testing.T) {
			narrow, wide := r.compare(t)
			const calls = "statefun_function_invocations_total"
			if few, many := wide.metric(calls), narrow.metric(calls); few >= many || wide.metric("statefun_worker_narrowed_calls_total") > 0 {
				t.Errorf("%v wide calls for %v narrow ones, or some have failed", few, many)
			}
		})
	}
}

func TestAWideCallCausesNoFailureOfItsOwn(t *testing.T) {
	t.Parallel()
	atRecord := func(do func(*statefun.Context) error) func(*statefun.Context, string) error {
		return func(ctx *statefun.Context, value string) error {
			if value == "17" || value == "43" {
				return do(ctx)
			}
			return nil
		}
	}
	fail := atRecord(func(*statefun.Context) error { return errFlaky })
	for name, r := range map[string]wideRun{
		"a record fails":          {before: fail},
		"a record fails remotely": {before: fail, remote: true},
		"a record hangs":          {before: atRecord(func(ctx *statefun.Context) error { <-ctx.Done(); return ctx.Err() })},
		"a record is invalid":     {before: atRecord(func(*statefun.Context) error { return &statefun.InvalidMessageError{Err: errFlaky} }), remote: true},
		"an answer is refused": {before: atRecord(func(ctx *statefun.Context) error {
			for range 2 {
				ctx.SendAfterWithToken(time.Hour, ctx.Self(), programs.Message.Of("0"), "twice")
			}
			return nil
		})},
		"the SDK refuses the field": {intercept: func(r *protocol.Request) error {
			if len(r.Further.Invocations) > 0 {
				return errFlaky
			}
			return nil
		}},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			r.count, r.endpoint = 4, "onFailure: skip, maxAttempts: 1, "
			narrow, wide := r.compare(t)
			const failures = "statefun_function_failures_total"
			if wide.metric(failures) != narrow.metric(failures) || wide.metric("statefun_worker_narrowed_calls_total") == 0 {
				t.Errorf("%v failures in place of %v, or no wide call has failed", wide.metric(failures), narrow.metric(failures))
			}
		})
	}
}

func TestAFurtherRecordThatBlocksTheServerCostsNoEarlierOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var isWide atomic.Bool
		var blockedUntil atomic.Int64
		l, _ := wideRun{
			count: 1, endpoint: "onFailure: skip, maxAttempts: 1, ",
			intercept: func(r *protocol.Request) error { isWide.Store(len(r.Further.Invocations) > 0); return nil },
			before: func(ctx *statefun.Context, _ string) error {
				if isWide.Load() {
					blockedUntil.CompareAndSwap(0, time.Now().Add(2500*time.Millisecond).UnixMilli())
				}
				if ctx.Self().Type == programs.TypeName(0) && time.Now().UnixMilli() < blockedUntil.Load() {
					<-ctx.Done()
				}
				return ctx.Err()
			},
		}.play(t)
		if failed, repeated := l.metric("statefun_function_failures_total"), l.metric("statefun_worker_narrowed_calls_total"); failed > 0 || repeated != 3 {
			t.Errorf("%v calls have failed, and %v were repeated", failed, repeated)
		}
	})
}

func TestASlowFunctionTakesNoFurtherRecord(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var offered atomic.Int64
		l, _ := wideRun{
			count: 2, endpoint: "onFailure: skip, maxAttempts: 1, ",
			before:    func(*statefun.Context, string) error { time.Sleep(200 * time.Millisecond); return nil },
			intercept: func(r *protocol.Request) error { offered.Add(int64(min(len(r.Further.Invocations), 1))); return nil },
		}.play(t)
		if failed := l.metric("statefun_function_failures_total") + l.metric("statefun_worker_narrowed_calls_total"); failed > 0 || offered.Load() == 0 || offered.Load() > 30 {
			t.Errorf("%v calls have failed, and %d were wide", failed, offered.Load())
		}
	})
}
