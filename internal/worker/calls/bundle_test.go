package calls

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// beginMany begins calls of so many ids with a prefix.
func (b *bench) beginMany(prefix string, n int) (calls []*Call) {
	for i := range n {
		calls = append(calls, b.begin(fmt.Sprint(prefix, i)))
	}
	return calls
}

// parts waits for so many calls, ends them, and returns the sizes of the bundles in which they came back.
func (b *bench) parts(calls int) (sizes []int) {
	for calls > 0 {
		back := <-b.Answers()
		if err := new(Inbox).Add(back); err != nil {
			b.t.Fatal(err)
		}
		for _, call := range back {
			b.end(call.Call)
		}
		sizes, calls = append(sizes, len(back)), calls-len(back)
	}
	return sizes
}

// end applies a call that has come back, and releases it.
func (b *bench) end(call *Call) {
	b.dispatcher.End(&call.Call, time.Now())
	if err := errors.Join(call.Err, call.Apply(&call.Effects, time.Now())); err != nil {
		b.t.Errorf("%s: %v", call.Target, err)
	}
	b.Release(call)
}

// sleeps is a function that takes a minute for ids with "slow", a little for those with "busy", and no time for others.
func sleeps(ctx context.Context, _ protocol.TypeName, request []byte) ([]byte, error) {
	switch {
	case strings.Contains(string(request), "slow"):
		time.Sleep(time.Minute)
	case strings.Contains(string(request), "busy"):
		time.Sleep(quickCall * 3 / 10)
	}
	return field(nil, 100, nil), ctx.Err()
}

func TestQuickCallsComeBackTogether(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b := inProcess(t, testModule(), sleeps)
		b.call(b.beginMany("a", mostInProcess+5)...)
		if got := b.parts(mostInProcess + 5); !slices.Equal(slices.Sorted(slices.Values(got)), []int{5, mostInProcess}) {
			t.Errorf("bundles of %v", got)
		}
		b.call(b.beginMany("busy", 90)...) // those that are done come back each millisecond
		if got := b.parts(90); !slices.Equal(got, []int{33, 33, 24}) {
			t.Errorf("bundles of %v", got)
		}
	})
}

func TestASlowCallDelaysOnlyItself(t *testing.T) {
	for _, before := range []int{0, 5, 60, 126} {
		virtual.Subtest(t, fmt.Sprint("after ", before), func(t *testing.T) {
			b, began := inProcess(t, testModule(), sleeps), time.Now()
			b.call(slices.Concat(b.beginMany("a", before), b.beginMany("slow", 2), b.beginMany("b", 126-before))...)
			if b.parts(126); time.Since(began) > 3*patience {
				t.Errorf("the quick calls are back after %v", time.Since(began))
			}
			if b.parts(2); time.Since(began) > time.Minute+3*patience {
				t.Errorf("the slow calls are back after %v", time.Since(began))
			}
		})
	}
}

func TestCallsOfASlowFunctionDoNotWaitForEachOther(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b := inProcess(t, testModule(), sleeps)
		b.call(b.begin("slow"))
		b.parts(1)
		b.call(b.beginMany("a", 3)...)
		if got := b.parts(3); len(got) != 1 {
			t.Errorf("after one slow call, bundles of %v", got)
		}
		b.call(b.begin("slow"))
		b.parts(1)
		began := time.Now()
		b.call(b.beginMany("slow", 10)...)
		if b.parts(10); time.Since(began) != time.Minute {
			t.Errorf("ten calls of a minute take %v", time.Since(began))
		}
		for _, want := range []int{mostSlowness, 1} {
			b.call(b.beginMany("a", mostSlowness)...)
			if got := b.parts(mostSlowness); len(got) != want {
				t.Errorf("bundles of %v, want %d of them", got, want)
			}
		}
	})
}

func TestEachAttemptInProcessSeesThePresentTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m, attempts := testModule(), 0
		m.Endpoints[0].MaxAttempts = 3
		h, err := statefun.NewHandler(statefun.Function{Type: "test/f", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
			if attempts++; time.Since(ctx.Now()).Abs() > time.Millisecond {
				t.Errorf("attempt %d sees a time that is %v old", attempts, time.Since(ctx.Now()))
			}
			return errors.New("not yet")
		}})
		if err != nil {
			t.Fatal(err)
		}
		b := newBench(t, m, invoker.NewInProcess(&m.Endpoints[0], statefun.InProcess(h), invoker.Shared{}))
		call := b.begin("a")
		time.Sleep(time.Second)
		b.call(call)
		if b.next(); attempts != 3 {
			t.Errorf("%d attempts", attempts)
		}
	})
}

func TestNothingOfACallIsLeftWhenItIsUsedAgain(t *testing.T) {
	var kept context.Context
	answer := slices.Concat(messageTo(functionAt("grace")), output("out", recordType, record("out")), output("sink", "test/v", []byte("v")))
	b := inProcess(t, testModule(), func(ctx context.Context, _ protocol.TypeName, _ []byte) ([]byte, error) {
		kept = ctx
		return answer, nil
	})
	first := b.begin("ada")
	b.call(first)
	stale, attempts := <-b.Answers(), first.Attempts(new(dispatch.Contexts))
	if err := new(Inbox).Add(stale); err != nil {
		t.Fatal(err)
	}
	if len(first.Effects.Messages) != 1 || len(first.Records) != 1 || len(first.Outbox) != 1 {
		t.Fatalf("the first call has %+v", first.Result)
	}
	b.end(first)
	second := b.begin("bob")
	if second != first {
		t.Fatal("the call is not used again")
	}
	if kept.Err() == nil || attempts.Err() == nil || second.Attempts(new(dispatch.Contexts)).Err() != nil {
		t.Error("a context of the first call has become that of the second")
	}
	if err := new(Inbox).Add(stale); !errors.Is(err, errBackTwice) {
		t.Errorf("whoever held the first call can end the second: %v", err)
	}
	answer = field(nil, 100, nil)
	b.call(second)
	if r := b.next().Result; r.Err != nil || len(r.Effects.Messages)+len(r.Records)+len(r.Outbox) > 0 || r.Size != len(answer) || second.Messages() != 1 {
		t.Errorf("the second call has %+v", r)
	}
}

// A server has the Go SDK's handler, whose function writes a record to the topic that its id names, if the id begins with "to ".
type server struct {
	*bench
	plain, shared atomic.Int32
}

// newServer returns a server whose endpoint has the highest limit of calls.
func newServer(t *testing.T) *server {
	s := newServerAtFirstLimit(t)
	s.dispatcher.Endpoints()[0].AllowMost()
	return s
}

func newServerAtFirstLimit(t *testing.T) *server {
	h, err := statefun.NewHandler(statefun.Function{Type: "test/f", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		if topic, is := strings.CutPrefix(ctx.Self().ID, "to "); is {
			ctx.Egress("test/out", statefun.KafkaRecord{Topic: topic, Value: []byte("v")})
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	s := &server{}
	listener := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Type") == "application/octet-stream" {
			s.plain.Add(1)
		} else {
			s.shared.Add(1)
		}
		h.ServeHTTP(w, r)
	}))
	t.Cleanup(listener.Close)
	m := testModule()
	m.Endpoints[0].URLPathTemplate, m.Endpoints[0].Transport = listener.URL, module.DefaultTransport(module.TransportAsync)
	caller, err := invoker.New(&m.Endpoints[0], invoker.Shared{Dial: memnet.Dial})
	if err != nil {
		t.Fatal(err)
	}
	s.bench = newBench(t, m, caller)
	s.call(s.beginMany("first", 3)...) // nothing is known of the server yet
	s.parts(3)
	s.requested(3, 0)
	return s
}

// requested checks the requests since it was called last.
func (s *server) requested(plain, shared int32) {
	s.t.Helper()
	if p, m := s.plain.Swap(0), s.shared.Swap(0); p != plain || m != shared {
		s.t.Errorf("%d plain requests and %d with many calls, want %d and %d", p, m, plain, shared)
	}
}

func TestABundleIsOneRequest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.call(s.beginMany("a", 100)...)
		if got := s.parts(100); len(got) != 1 {
			t.Errorf("bundles of %v", got)
		}
		s.requested(0, 1)
		s.call(s.begin("alone"))
		s.parts(1)
		s.requested(1, 0)
		large := protocol.AppendIngressInvocation(nil, "test/v", make([]byte, invoker.BundledBytes))
		s.call(s.begin("large", large), s.begin("b"), s.begin("large too", large), s.begin("c"))
		s.parts(4)
		s.requested(2, 1)
	})
}

func TestCallsAreDividedAmongRequestsOnlyWhileTheirEndpointIsAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newServerAtFirstLimit(t)
		allowed := s.dispatcher.Endpoints()[0].Limit()
		s.call(s.beginMany("b", allowed)...)
		s.parts(allowed)
		s.requested(0, 1)
		s.dispatcher.Answers = new(invoker.Bodies)
		s.dispatcher.HandOut(time.Now(), nil) // finds that the endpoint is alone
		s.call(s.beginMany("a", allowed)...)
		for range allowed {
			if call := s.next(); !call.Shared || !call.Alone {
				t.Errorf("%s has shared a request: %v; alone: %v", call.Target, call.Shared, call.Alone)
			}
		}
		s.requested(0, 2)
	})
}

func TestTheRetryOfAFailedCallSharesNoRequest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newServer(t)
		failed := s.begin("failed")
		s.call(failed)
		s.next().Failed(time.Now())
		s.requested(1, 0)
		s.task.Queues.Retry(failed.Target)
		s.call(s.begin("failed"), s.begin("b"), s.begin("c"))
		s.parts(3)
		s.requested(1, 1)
	})
}

func TestCallsWithLargeStatesFillOneRequestAfterTheOther(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.task.Registry.Declare(functionAt("").Type, []protocol.StateSpec{{Name: "s", Type: "test/v"}})
		row := state.AppendValue(nil, state.Value{Type: "test/v", Bytes: make([]byte, 10_000)})
		s.State = func(int32, []byte) ([]byte, error) { return row, nil }
		s.call(s.beginMany("a", 120)...)
		s.parts(120)
		s.requested(0, 3)
	})
}

func TestASlowDiskIsReadForAllCallsAtOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, began := newServer(t), time.Now()
		s.task.Registry.Declare(functionAt("").Type, []protocol.StateSpec{{Name: "s", Type: "test/v"}})
		s.State = func(int32, []byte) ([]byte, error) {
			time.Sleep(10*patience + patience/2)
			return nil, nil
		}
		s.call(s.beginMany("a", 100)...)
		if s.parts(100); time.Since(began) > 15*patience {
			t.Errorf("100 reads of 10.5 ms take %v", time.Since(began))
		}
		if requests := s.plain.Load() + s.shared.Load(); requests > 3 {
			t.Errorf("%d requests", requests)
		}
	})
}

func TestATopicThatIsLookedUpDelaysOnlyItsCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, began := newServer(t), time.Now()
		s.Learn = func(_ context.Context, topic string) error {
			time.Sleep(time.Minute)
			s.Catalog.Learn(topic, egress.Facts{ID: [16]byte{3}, Partitions: 1}, time.Now())
			return nil
		}
		s.call(s.begin("a"), s.begin("to new"), s.begin("to out"), s.begin("b"))
		if s.parts(3); time.Since(began) > 3*patience {
			t.Errorf("the other calls are back after %v", time.Since(began))
		}
		if call := s.next(); call.Target.ID != "to new" || call.Err != nil || len(call.Records) != 1 {
			t.Errorf("%s: %+v", call.Target, call.Result)
		}
	})
}
