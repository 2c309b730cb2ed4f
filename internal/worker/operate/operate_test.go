package operate

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/events"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/view"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// still is a loop that runs only when it is asked. It has one partition, with a task as workers have it.
type still struct {
	Worker
	Loop // both nil: the tests ask for nothing else

	step   sync.Mutex // held while something runs
	task   *task.Task
	ready  *task.Queue // that was made ready last
	opened bool        // transactions stay open
	writes []*Request
	ended  chan struct{}
}

func (s *still) Ask(_ context.Context, f func()) error {
	s.step.Lock()
	defer s.step.Unlock()
	f()
	return nil
}
func (s *still) PrepareAudit(context.Context) error                         { return nil }
func (s *still) View(context.Context, protocol.Address) (view.State, error) { return view.State{}, nil }
func (s *still) Now() time.Time                                             { return time.Now() }
func (s *still) Stopping() bool                                             { return false }
func (s *still) Tick()                                                      {}
func (s *still) Owned(int32) (*task.Task, any, error)                       { return s.task, s, nil }

func (s *still) Commit(r *Request) {
	s.writes = append(s.writes, r)
	if !s.opened {
		r.End("t", time.Now(), nil)
	}
}

// operated returns a Control and the loop behind it.
func operated(t *testing.T) (*Control, *still) {
	store, err := state.Open(state.Options{Dir: "/state", FS: vfs.NewMem(), ApplicationID: "app", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	s := &still{ended: make(chan struct{})}
	s.task = task.New(task.Config{
		Store: store.Partition(0), Registry: states.NewRegistry(), Ready: func(q *task.Queue) { s.ready = q }, Held: func(int64) {},
	})
	m := &module.Module{Endpoints: []module.Endpoint{{Functions: module.Pattern{Namespace: "test", Name: "*"}}}}
	c := New(failures.NewBook(0), events.New(), nil)
	c.Open(s, s, Parts{Dispatcher: &dispatch.Dispatcher{}, Recorder: recorder.New(recorder.Config{})}, Application{
		ID: "app", Partitions: 1, Worker: "w1", Router: router.New(m), Sizes: limitsOf("1048576"), Store: store, Ended: s.ended,
	})
	return c, s
}

func addressOf(namespace, id string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: namespace, Name: "f"}, ID: id}
}

var ada = addressOf("test", "ada")

// seven sets a state.
var seven = control.Change{Action: control.ActionSetState, State: "count", Type: "test/int", Value: []byte("7")}

// call puts the address into a call.
func (s *still) call(t *testing.T, a protocol.Address) *task.Call {
	s.task.Deliver(protocol.Envelope{Target: a, Invocation: protocol.AppendIngressInvocation(nil, "test/v", []byte("v"))}, time.Now().UnixMilli())
	made, err := s.task.Take(new(task.Call), s.ready, 1, 1<<20, time.Now())
	if err != nil || made == nil {
		t.Fatal(made, err)
	}
	return made
}

func TestNobodyIsAnsweredBeforeTheLoopBegins(t *testing.T) {
	c, ctx := New(failures.NewBook(0), events.New(), nil), t.Context()
	for what, ask := range map[string]func() error{
		"change":     func() error { _, err := c.Change(ctx, ada, seven); return err },
		"import":     func() error { _, err := c.Import(ctx, control.Import{}); return err },
		"addresses":  func() error { _, err := c.Addresses(ctx, control.AddressQuery{}); return err },
		"partitions": func() error { _, err := c.Partitions(ctx); return err },
		"hindrances": func() error { _, err := c.Hindrances(ctx); return err },
		"state":      func() error { _, err := c.State(ctx, ada); return err },
		"module":     func() error { _, err := c.Module(ctx); return err },
		"workers":    func() error { _, err := c.Workers(ctx); return err },
		"egresses":   func() error { _, err := c.HTTPEgresses(ctx); return err },
		"requests":   func() error { _, err := c.OpenRequests(ctx, control.RequestQuery{}); return err },
		"a request":  func() error { _, err := c.EndRequest(ctx, "", control.Change{}); return err },
	} {
		if err := ask(); !errors.Is(err, control.ErrNotRunning) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if p := c.Process(); p != "" {
		t.Errorf("it is process %q", p)
	}
}

func TestAChangeThatCannotBeMadeIsRefused(t *testing.T) {
	c, s := operated(t)
	s.task.States.SetValue(ada, "count", state.Value{Type: "test/int", Bytes: []byte("1")}, time.Now())
	grace := addressOf("test", "grace")
	for name, test := range map[string]struct {
		address protocol.Address
		change  control.Change
		want    error
	}{
		"a new state without a type":         {grace, control.Change{Action: control.ActionSetState, State: "count"}, control.ErrInvalid},
		"a state of another type":            {ada, control.Change{Action: control.ActionSetState, State: "count", Value: make([]byte, 20<<20)}, control.ErrInvalid},
		"a state that was changed":           {ada, control.Change{Action: control.ActionSetState, State: "count", Match: "old"}, control.ErrConflict},
		"the deletion of no state":           {grace, control.Change{Action: control.ActionDeleteState, State: "count"}, control.ErrNotFound},
		"a state that must be there":         {grace, control.Change{Action: control.ActionSetState, State: "count", Type: "a/b", Match: "*"}, control.ErrNotFound},
		"a message to nobody":                {addressOf("other", "ada"), control.Change{Action: control.ActionSend, Type: "a/b"}, control.ErrInvalid},
		"a message without a type":           {ada, control.Change{Action: control.ActionSend}, control.ErrInvalid},
		"the skip of no message":             {ada, control.Change{Action: control.ActionSkip}, control.ErrNotFound},
		"the retry of who does not fail":     {ada, control.Change{Action: control.ActionRetry}, control.ErrNotFound},
		"the resumption of who is called":    {ada, control.Change{Action: control.ActionResume}, control.ErrConflict},
		"the end of no delayed message":      {ada, control.Change{Action: control.ActionCancelTimer, Token: "t"}, control.ErrNotFound},
		"no action":                          {ada, control.Change{Action: "dance"}, control.ErrInvalid},
		"what the worker keeps: pauses":      {addressOf("statefun-kafka/paused", "K"), seven, control.ErrInvalid},
		"what the worker keeps: the letters": {control.LetterAddress(0), seven, control.ErrInvalid},
	} {
		if _, err := c.Change(t.Context(), test.address, test.change); !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
	if len(s.writes) > 0 {
		t.Errorf("%d of them are written", len(s.writes))
	}
	if v, _, _ := s.task.States.Value(ada, "count"); string(v.Bytes) != "1" {
		t.Errorf("the state is %q", v.Bytes)
	}
}

func TestADryRunChangesNothing(t *testing.T) {
	c, s := operated(t)
	for _, dry := range []bool{true, false} {
		change := seven
		change.DryRun = dry
		done, err := c.Change(t.Context(), ada, change)
		if err != nil || !strings.HasPrefix(done.Done, `set state "count" of test/f/ada`) {
			t.Errorf("%+v, %v", done, err)
		}
		if _, is, _ := s.task.States.Value(ada, "count"); is == dry || len(s.writes) == 0 != dry {
			t.Errorf("dry run %v: the state is there: %v, and %d changes are written", dry, is, len(s.writes))
		}
	}
}

// A call rests on the state that it was sent. Who does not want to wait for its end any longer must not find his change made later.
func TestAChangeWaitsForTheCallInFlight(t *testing.T) {
	synctest.Test(t, testAChangeWaitsForTheCallInFlight)
}

func testAChangeWaitsForTheCallInFlight(t *testing.T) {
	c, s := operated(t)
	call := s.call(t, ada)
	brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := c.Change(brief, ada, seven); !errors.Is(err, control.ErrBusy) {
		t.Errorf("while it is called: %v", err)
	}
	eight, ended := seven, make(chan error, 1)
	eight.State = "other"
	go func() {
		_, err := c.Change(t.Context(), ada, eight)
		ended <- err
	}()
	for waiting := 0; waiting < 2; {
		_ = s.Ask(t.Context(), func() { waiting = len(c.requests.waiting) })
	}
	_ = s.Ask(t.Context(), func() {
		if err := call.Apply(&task.Effects{}, time.Now()); err != nil {
			t.Error(err)
		}
		c.Proceed()
	})
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if _, is, _ := s.task.States.Value(ada, "other"); !is {
		t.Error("the change is not made")
	}
	if _, is, _ := s.task.States.Value(ada, "count"); is {
		t.Error("a change is made for which nobody waits any more")
	}
}

// The change is in a transaction, and nobody says what becomes of it: it may be committed.
func TestAnOutcomeThatNobodyTellsIsUnknown(t *testing.T) {
	synctest.Test(t, testAnOutcomeThatNobodyTellsIsUnknown)
}

func testAnOutcomeThatNobodyTellsIsUnknown(t *testing.T) {
	c, s := operated(t)
	s.opened = true
	brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := c.Change(brief, ada, seven); !errors.Is(err, control.ErrUnknown) {
		t.Errorf("the caller gives up: %v", err)
	}
	close(s.ended)
	if _, err := c.Change(t.Context(), ada, seven); !errors.Is(err, control.ErrUnknown) {
		t.Errorf("the worker ends: %v", err)
	}
}

func TestAMistypedFunctionIsNotFound(t *testing.T) {
	c, _ := operated(t)
	wrong := addressOf("testx", "ada")
	if _, err := c.Address(t.Context(), wrong); !errors.Is(err, control.ErrNotFound) || !strings.Contains(err.Error(), wrong.Type.String()) {
		t.Errorf("its address: %v", err)
	}
	if _, err := c.State(t.Context(), wrong); !errors.Is(err, control.ErrNotFound) {
		t.Errorf("its state: %v", err)
	}
	if a, err := c.Address(t.Context(), ada); err != nil || a.Status != control.StatusIdle {
		t.Errorf("an address of a known function: %+v, %v", a, err)
	}
}
