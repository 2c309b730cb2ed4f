package calls

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// supervised is a lab whose function kills the worker at the message "poison", unless the program is "fixed".
type supervised struct {
	*lab.Lab
	dies    chan struct{}
	program atomic.Value
	delay   time.Duration // until the death
	deaths  int
}

func newSupervised(t *testing.T, moduleText string) *supervised {
	m := &supervised{dies: make(chan struct{}, 1)}
	m.program.Store("broken")
	m.Lab = lab.New(t, lab.Setting{Module: moduleText, Change: func(c *worker.Config) {
		c.CannotKill, c.Program = false, m.program.Load().(string)
	}}, func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
		if slices.ContainsFunc(call.Arguments, func(a []byte) bool { return string(a) == "poison" }) {
			m.kill(ctx)
		}
		return lab.Echo(ctx, call, r)
	})
	return m
}

func (m *supervised) kill(ctx context.Context) {
	if m.program.Load() != "fixed" {
		time.Sleep(m.delay)
		m.dies <- struct{}{}
		<-ctx.Done()
	}
}

// supervise restarts the worker without its disk whenever it dies, until it has lived for so long.
func (m *supervised) supervise(calm time.Duration) {
	for m.deaths < 10 {
		if !m.restartsWithin(calm) {
			return
		}
	}
}

// restartsWithin waits for one death, and reports whether it has come.
func (m *supervised) restartsWithin(most time.Duration) bool {
	select {
	case <-m.dies:
		m.deaths++
		m.KillAndWipe()
		m.Start()
		return true
	case <-time.After(most):
		return false
	}
}

func (m *supervised) expectDeaths(want int) {
	m.T.Helper()
	if m.deaths != want {
		m.T.Fatalf("the worker has died %d times, want %d", m.deaths, want)
	}
}

func TestAMessageThatKillsItsWorkerBecomesADeadLetterAndAllOthersAreExact(t *testing.T) {
	t.Parallel()
	for delay, deaths := range map[time.Duration]int{0: 5, 300 * time.Millisecond: 6} {
		virtual.Subtest(t, delay.String(), func(t *testing.T) {
			m := newSupervised(t, lab.EndpointWith("onFailure: dead-letter"))
			m.delay = delay
			for i := range 40 {
				lab.PutFor(m.Lab, fmt.Sprint("good", i), "r")
			}
			for _, value := range []string{"before", "poison", "after"} {
				lab.PutFor(m.Lab, "bad", value)
			}
			m.Start()
			m.supervise(40 * time.Second)
			m.expectDeaths(deaths)
			m.Expect("bad", "1:before", "2:after")
			for i := range 40 {
				m.Expect(fmt.Sprint("good", i), "1:r")
			}
			if letter := m.Letter(); letter.Reason != "crash" || letter.Function != "test/f" || letter.Key != "bad" {
				t.Errorf("the dead letter is of %s/%s, for the reason %s", letter.Function, letter.Key, letter.Reason)
			}
			m.Says("may have killed a worker", "test/f/bad")
		})
	}
}

func TestAnAddressThatKillsItsWorkerWaitsForAnOperatorOrAnotherProgram(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newSupervised(t, lab.ModuleText)
		lab.PutFor(m.Lab, "bad", "poison")
		m.Start()
		m.supervise(20 * time.Second)
		m.Reports("5 owners in a row have died")
		m.supervise(2 * time.Minute)
		m.expectDeaths(5)
		m.Says("address is parked", "test/f/bad", "has killed the worker's process 3 times")

		if err := m.Stop(); err != nil {
			t.Fatal(err)
		}
		m.Start()
		m.supervise(time.Minute)
		m.expectDeaths(5)
		lab.PutFor(m.Lab, "good", "r")
		m.Expect("good", "1:r")

		m.Operator("bad", control.Change{Action: control.ActionRetry})
		m.supervise(30 * time.Second)
		m.expectDeaths(6)

		m.program.Store("fixed")
		m.Kill()
		m.Start()
		m.supervise(time.Minute)
		m.Expect("bad", "1:poison")
	})
}

func TestKillsFromOutsideBlameNoMessage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newSupervised(t, lab.EndpointWith("onFailure: dead-letter"))
		m.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			select { // No call ends before the next kill, so each one is a suspect.
			case <-time.After(3 * time.Second):
				return lab.Echo(ctx, call, r)
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		for i := range 10 {
			lab.PutFor(m.Lab, fmt.Sprint("k", i), "r")
		}
		for range 15 {
			m.Up()
			time.Sleep(100 * time.Millisecond)
			m.Kill()
		}
		m.Up()
		m.Says("call is postponed")
		time.Sleep(time.Minute)
		for i := range 10 {
			m.Expect(fmt.Sprint("k", i), "1:r")
		}
		if letters := m.Read("app-dead-letter"); len(letters) > 0 {
			t.Errorf("there are %d dead letters", len(letters))
		}
	})
}

func TestASlowCallBesideAMessageThatKillsEndsSoonAfterTheLastDeath(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const takes = 30 * time.Second
		m := newSupervised(t, lab.EndpointWith("onFailure: dead-letter"))
		m.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			if call.Target.ID == "bad" {
				m.kill(ctx)
			}
			select {
			case <-time.After(takes):
				return lab.Echo(ctx, call, r)
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		lab.PutFor(m.Lab, "slow", "r")
		lab.PutFor(m.Lab, "bad", "r")
		m.Start()
		m.supervise(takes + 15*time.Second)
		if got := m.Outputs()["slow"]; len(got) != 1 {
			t.Errorf("after %d deaths the slow call has put out %v", m.deaths, got)
		}
	})
}

func TestAMessageIsClearedWhenItReturnsAfterFourDeathsAtTheWorstMoments(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newSupervised(t, lab.EndpointWith("onFailure: dead-letter"))
		var calls atomic.Int32
		m.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			if calls.Add(1) <= 4 {
				m.kill(ctx)
			}
			return lab.Echo(ctx, call, r)
		})
		lab.PutFor(m.Lab, "unlucky", "r")
		m.Start()
		m.supervise(20 * time.Second)
		m.expectDeaths(4)
		m.Expect("unlucky", "1:r")
	})
}

func TestARetryCallsASuspectAtOnceAndAddsNoKill(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newSupervised(t, lab.EndpointWith("onFailure: dead-letter"))
		retry := func() {
			m.Until("the address waits, and is retried", func() bool {
				_, err := m.Order("unlucky", control.Change{Action: control.ActionRetry})
				return err == nil
			})
		}
		lab.PutFor(m.Lab, "unlucky", "poison")
		m.Start()
		for range 3 { // The third death is its first kill.
			m.restartsWithin(time.Minute)
		}
		for range 4 {
			retry()
			m.restartsWithin(time.Second) // It would wait for two seconds at least.
		}
		m.expectDeaths(7)
		m.program.Store("fixed")
		retry()
		m.Expect("unlucky", "1:poison")
	})
}

// newSupervisedStep has a step that kills the worker for the run "bad".
func newSupervisedStep(t *testing.T) *supervised {
	m := newSupervised(t, lab.ModuleText+"---\nkind: statefun-kafka.v1/http-egress\nspec: {id: test/step.work, endpoint: test/*}\n")
	bind := func(r *steps.Request) (func(context.Context) steps.Report, error) {
		return func(ctx context.Context) steps.Report {
			if r.Key == "bad" {
				m.kill(ctx)
			}
			return steps.Report{Value: []byte(`"done"`)}
		}, nil
	}
	change := m.Change
	m.Change = func(c *worker.Config) {
		change(c)
		*c = lab.InProcess(*c)
		c.Module.HTTPEgresses[0].Endpoint = &c.Module.Endpoints[0]
		c.Steps = &steps.Server{Logger: lab.Discard}
		c.Steps.Add(&steps.Step{Name: "work", Timeout: time.Hour, Concurrent: 100, Bind: bind})
		t.Cleanup(c.Steps.Close)
	}
	m.Become(runOfOneStep)
	return m
}

func (m *supervised) retryFunction(fn protocol.TypeName) {
	m.T.Helper()
	done, err := m.Worker.Control().ChangeFunction(m.T.Context(), fn, control.FunctionChange{Action: control.FunctionRetry})
	if err != nil || control.Retried(done.Done) != 1 {
		m.T.Fatalf("the retry of %s says %q, and %v", fn, done.Done, err)
	}
}

func TestAStepThatKillsItsWorkerFailsUntilItIsRetried(t *testing.T) {
	t.Parallel()
	const verdict = "its code has killed the worker's process 3 times: deploy a fix, or remove the cause and retry it " +
		"(while it waits, use: statefun-kafka retry --function test/f)"
	for name, retry := range map[string]func(*supervised){
		"with its run": func(m *supervised) { lab.PutFor(m.Lab, "bad", "run.0.1.0") },
		"with its function": func(m *supervised) {
			m.retryFunction(lab.FunctionAt("bad").Type)
			lab.PutFor(m.Lab, "bad", "run.0.0.2")
		},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			m := newSupervisedStep(t)
			for _, id := range []string{"a", "bad", "b"} {
				lab.PutFor(m.Lab, id, "start")
			}
			m.Start()
			m.supervise(20 * time.Second)
			m.expectDeaths(5)
			m.Expect("a", `"done"`)
			m.Expect("b", `"done"`)
			m.Expect("bad", verdict)
			m.Says("fails without being made", "test/f/bad")

			m.program.Store("fixed") // The worker is not restarted, so its program stays the same.
			lab.PutFor(m.Lab, "bad", "run.0.0.1")
			m.Expect("bad", verdict, verdict)
			retry(m)
			m.Expect("bad", verdict, verdict, `"done"`)
		})
	}
}

// newSupervisedSink returns what its sink has taken, which deliver decides.
func newSupervisedSink(t *testing.T, deliver func(m *supervised, ctx context.Context, value string) error) (*supervised, func() []string) {
	l, sink := lab.Sinking(t, lab.Setting{}, lab.Alarm)
	m, change := &supervised{Lab: l, dies: make(chan struct{}, 1)}, l.Change
	m.program.Store("broken")
	m.Change = func(c *worker.Config) {
		change(c)
		c.CannotKill, c.Program = false, "the same"
	}
	sink.Becomes(func(ctx context.Context, value string) error { return deliver(m, ctx, value) })
	return m, sink.Got
}

func TestAValueThatKillsInASinkWaitsWhileOtherWorkGoesOn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m, got := newSupervisedSink(t, func(m *supervised, ctx context.Context, value string) error {
			if value == "bad 2:poison" {
				m.kill(ctx)
			}
			return ctx.Err()
		})
		for _, value := range []string{"before", "poison", "after"} {
			lab.PutFor(m.Lab, "bad", value)
		}
		m.Start()
		m.supervise(30 * time.Second)
		m.expectDeaths(6)
		m.Reports("deliver to test/sink")
		m.Says("has killed the worker's process", "retry --function test/sink")
		m.Says("may have killed a worker", "test/sink/bad")
		lab.PutFor(m.Lab, "good", "r")
		m.Expect("good", "1:r")

		m.program.Store("fixed")
		m.retryFunction(lab.TestSink)
		m.Until("the sink has all values", func() bool { return slices.Contains(got(), "bad 3:after") })
		values := slices.Compact(slices.DeleteFunc(got(), func(v string) bool { return v == "good 1:r" }))
		if want := []string{"bad 1:before", "bad 2:poison", "bad 3:after"}; !slices.Equal(values, want) {
			t.Errorf("the sink has %q, want %q", values, want)
		}
	})
}

func TestAfterADeathASinkNeedsNoCommitForEachValue(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const values = 100
		m, got := newSupervisedSink(t, func(m *supervised, _ context.Context, _ string) error {
			if m.program.Load() != "fixed" {
				return errors.New("the database is down")
			}
			return nil
		})
		m.Up()
		m.PutMany("in", 0, values, func(int) (string, string) { return lab.IDIn(0, 2, 0), "r" })
		m.Until("all is committed", func() bool { return m.GroupOffset("in", 0) == values })
		m.Kill()
		m.program.Store("fixed")
		m.Up()
		m.Until("the sink has all values", func() bool { return len(got()) >= values })
		if rows := m.rowsOfDeaths(); rows > 4 {
			t.Errorf("two owners and one note have written %d rows", rows)
		}
	})
}

// rowsOfDeaths counts those of partition 0.
func (m *supervised) rowsOfDeaths() (rows int) {
	for _, r := range m.Read("app-changelog") {
		if r.Partition == 0 && slices.Equal(r.Key, state.DeathsKey()) {
			rows++
		}
	}
	return rows
}

// runOfOneStep asks for a step, again whenever that is busy, and puts out its result or its error.
// A message that is no answer is the tag of the request.
func runOfOneStep(_ context.Context, call *lab.Call, r *lab.Reply) error {
	var answer struct{ Base64 []byte }
	var report steps.Report
	if isAnswer := json.Unmarshal(call.Arguments[0], &answer) == nil; !isAnswer {
		request := fmt.Sprintf(`{"json":{"step":"work","key":%q,"tag":%q},"tag":1}`, call.Target.ID, call.Arguments[0])
		r.Value(protocol.TypeName{Namespace: "test", Name: "step.work"}, httpout.RequestType, request)
		return nil
	}
	err := json.Unmarshal(answer.Base64, &report)
	if pause, isBusy := report.Pause(); isBusy {
		r.Delay(call.Target, "start", int(pause.Milliseconds()), "")
	} else {
		r.Egress("test/out", "out", call.Target.ID, string(report.Value)+report.Error)
	}
	return err
}

func TestHealthyWorkWritesOneRowAtItsStartAndOneAtItsEnd(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newSupervised(t, lab.ModuleText)
		for round := range 2 {
			m.Up()
			for i := range 5 {
				lab.PutFor(m.Lab, fmt.Sprint(round, "k", i), "r")
				m.Expect(fmt.Sprint(round, "k", i), "1:r")
			}
			if err := m.Stop(); err != nil {
				t.Fatal(err)
			}
		}
		if rows := m.rowsOfDeaths(); rows != 4 || m.Said.Has("has not ended cleanly") {
			t.Errorf("two clean lives have written %d rows, or were taken for deaths", rows)
		}
	})
}
