// Package sftest runs an application of package sf in a test: in memory, on one goroutine, and with a
// clock that the test turns.
//
//	k := sftest.New(t, app)
//	k.Produce("names", "ada", "Hello")
//	got := sftest.Published[string](k, "greetings")
//
// The kit loads the generated module, and reads records with the worker's decoder. It plays web
// clients, services and other programs. Each of its methods returns when all that comes of it has
// been delivered.
//
// The test fails if a handler fails, unless that is within [Kit.Try]. It also fails at its end if
// there is a dead letter at which it has not looked, or if a goroutine has outlived its handler.
//
// The kit reads the source of the handlers. A statement that cannot work, such as sf.Invalid without
// return, fails the test. What only looks wrong is a warning in the log, which go test -v shows.
//
// The kit also makes the attempts of the steps of workflows: see [Kit.MockStep] and [Result]. It replays
// their code many times, so a workflow that reads the clock or loops over a map fails at its first run.
//
// The kit has no schema registry: it takes and returns the JSON that a worker makes of a schema.
package sftest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/habits"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// TB is the part of a [testing.TB] that a Kit uses.
type TB interface {
	Helper()
	Cleanup(func())
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// A Kit runs an application. It is for one goroutine.
type Kit struct {
	t        TB
	app      *plan.App
	mocks    map[string]any // of dependencies
	closeAll func() error
	harness  *statefuntest.Harness
	decoders map[string]*ingress.Decoder
	offsets  map[string]int64
	count    int // of the messages that need an id

	schedules []*schedule
	steps     stepRunner
	isDown    bool
	visit     func(ctx, function any) error // see Visit

	published   []record
	looped      []record   // published, and not yet read by the application itself
	requests    []*Request // until they are returned, and answered if their function waits for that
	calls       []*Call
	sent        []statefuntest.Sent // to other programs
	deadLetters []DeadLetter
	lateChanges []func() error
	log         *testLog
	tried       *error // takes the failures during Try
}

// An Option changes a new Kit.
type Option func(*settings)

type settings struct {
	harness []statefuntest.Option
	mocks   map[string]any
}

// Seed makes the kit choose by chance what is delivered next, and how many messages go into one call.
// It also repeats some batches, as a crash does.
func Seed(seed uint64) Option {
	return func(s *settings) { s.harness = append(s.harness, statefuntest.Seed(seed)) }
}

// StartAt sets the clock. Without it, a test begins at the first second of the year 2000, UTC.
func StartAt(now time.Time) Option {
	return func(s *settings) { s.harness = append(s.harness, statefuntest.StartAt(now)) }
}

// Mock replaces a dependency, which is then not opened. The kit does not close the mock.
func Mock(dependency string, value any) Option {
	return func(s *settings) { s.mocks[dependency] = value }
}

// New checks an application and its module, and starts it. It opens the dependencies that have no
// [Mock], and closes them at the end of the test.
//
// In an example, t is nil. Failures then panic, and nothing is checked or closed at the end.
func New(t TB, app *sf.App, options ...Option) *Kit {
	if t == nil {
		t = noTest{}
	}
	t.Helper()
	s := settings{mocks: map[string]any{}}
	for _, option := range options {
		option(&s)
	}
	k := &Kit{t: t, mocks: s.mocks, offsets: map[string]int64{}, log: &testLog{t: t}}
	k.open(app)
	t.Cleanup(k.end)
	k.harness = statefuntest.NewWith(harnessTest{k}, k.functions(), append(s.harness, statefuntest.Deployed(k.deployment()))...)
	statefuntest.Watch(k.harness, statefuntest.Watcher{
		Logger: k.log.logger(), Output: k.takeOutput, Invalid: k.takeInvalid, Untaken: k.takeUntaken,
		Leads: func(from, to statefun.TypeName) bool { return k.app.Leads(from, to) }, // Deploy replaces k.app.
	})
	k.startSchedules()
	return k
}

// Deploy replaces the application by another version, as a deployment does. States, timers, requests and
// mocks stay. So a test can show that runs and stored values outlast a change of the code.
func (k *Kit) Deploy(app *sf.App) {
	k.t.Helper()
	closeOld, oldNames := k.closeAll, k.app.StoredNames()
	k.schedules = nil
	k.open(app)
	k.warn(oldNames.Renamed(k.app.StoredNames())...)
	k.must(closeOld())
	k.must(statefuntest.Redeploy(k.harness, k.functions(), k.deployment()))
	k.startSchedules()
}

func (k *Kit) open(app *sf.App) {
	k.t.Helper()
	declared, err := sf.PlanOf(app)
	k.must(err)
	k.app, declared.AfterHandler, declared.IsWatched = declared, k.noteHandler, true
	k.warn(declared.Warnings...)
	for _, finding := range habits.Check(declared) {
		if finding.IsCertain {
			k.t.Errorf("sftest: %s", finding)
		} else {
			k.warn(finding.String())
		}
	}
	k.must(k.useMocks())
	k.must(k.loadModule())
	k.must(k.openSteps())
	closeAll, err := k.app.Open(context.Background())
	k.must(err)
	k.closeAll = closeAll
}

func (k *Kit) warn(warnings ...string) {
	k.t.Helper()
	for _, text := range warnings {
		k.t.Logf("sftest: warning: %s", text)
	}
}

func (k *Kit) useMocks() error {
	for name, value := range k.mocks {
		i := slices.IndexFunc(k.app.Dependencies, func(d *plan.Dependency) bool { return d.Name == name })
		if i < 0 {
			return fmt.Errorf("there is a mock for %s, which is no dependency of the application", name)
		}
		d := k.app.Dependencies[i]
		d.Open, d.IsMock = func(context.Context) (any, error) { return value, nil }, true
	}
	return nil
}

// deployment tells the harness what the module says.
func (k *Kit) deployment() statefuntest.Deployment {
	d := statefuntest.Deployment{Egresses: []statefun.TypeName{k.app.Egress()}, BacklogByTime: k.app.BacklogOrder == plan.ByTime}
	d.TimesOut = map[statefun.TypeName][]statefun.TypeName{}
	for _, s := range k.app.Services {
		d.Services = append(d.Services, s.ID)
	}
	for _, s := range k.app.Steps {
		d.Services = append(d.Services, statefun.TypeName(s.Egress()))
	}
	for _, f := range k.app.Functions {
		if len(f.TimesOut) > 0 {
			d.TimesOut[f.Name] = k.app.TimedOut(f.Name)
		}
		for _, t := range f.Topics {
			d.Reached = append(d.Reached, k.app.Reaches(t.Name)...)
			if name, _ := plan.Expand(t.Name); t.First { // The module has been loaded with the same names.
				d.Tables = append(d.Tables, name)
			}
		}
	}
	return d
}

// mostWatched is for how many of the last messages the kit looks for late changes.
const mostWatched = 1000

func (k *Kit) noteHandler(check func() error) {
	k.lateChanges = append(k.lateChanges[max(0, len(k.lateChanges)-mostWatched):], check)
}

func (k *Kit) end() {
	k.t.Helper()
	problems := []error{k.closeAll()}
	for _, letter := range k.deadLetters {
		problems = append(problems, fmt.Errorf("a dead letter at which the test has not looked with DeadLetters: %s", letter))
	}
	for _, check := range k.lateChanges {
		if err := check(); err != nil {
			problems = append(problems, err)
			break
		}
	}
	k.log.close()
	if err := errors.Join(problems...); err != nil {
		k.t.Errorf("sftest: %v", err)
	}
}

// Try runs steps, and returns the failures of handlers that would otherwise fail the test. A message
// whose handler has failed is dropped, where a worker would repeat it.
func (k *Kit) Try(steps func()) (err error) {
	outer := k.tried
	defer func() { k.tried = outer }()
	k.tried = &err
	steps()
	return err
}

// deliver gives messages to the functions, and goes on until nothing is left to do at this time.
func (k *Kit) deliver(messages ...statefuntest.WireMessage) {
	k.t.Helper()
	k.failed(statefuntest.Deliver(k.harness, messages...))
	k.settle()
}

// mostRounds ends a test whose functions publish to their own topics for ever.
const mostRounds = 10_000

// mostAttempts ends a test whose workflows take steps for ever. A journal has room for fewer.
const mostAttempts = 1_000_000

// settle makes the attempts of steps, lets the functions read what they have published, and hands out
// what they have sent.
func (k *Kit) settle() {
	k.t.Helper()
	for round, attempts := 0, 0; ; attempts++ {
		for ; len(k.looped) > 0; round++ {
			if round == mostRounds {
				k.fatalf("after %d rounds, the functions still publish to the topic %s, which they read", mostRounds, k.looped[0].topic)
			}
			records := k.looped
			k.looped = nil
			k.failed(statefuntest.Deliver(k.harness, k.decode(records)...))
		}
		answer := k.nextAnswer()
		if answer == nil {
			break
		}
		if attempts == mostAttempts {
			k.fatalf("after %d attempts, the workflows still take steps without a wait", mostAttempts)
		}
		k.failed(statefuntest.Deliver(k.harness, answer...))
	}
	for _, s := range k.harness.Messages() {
		if call := k.callOf(s.To); call != nil {
			call.answer(s.Message)
		} else if !strings.HasPrefix(string(s.To.Type), k.app.Name+"/") {
			k.sent = append(k.sent, s)
		}
	}
}

func (k *Kit) takeOutput(from protocol.Address, output protocol.EgressMessage) {
	id := statefun.TypeName(output.Egress.String())
	if k.isStep(id) {
		k.takeAttempt(from, k.harness.Egress(id)[0])
		return
	}
	if id != k.app.Egress() {
		k.takeRequest(from, id, k.harness.Egress(id)[0])
		return
	}
	for _, r := range k.harness.Kafka(id) {
		k.takeRecord(r)
	}
}

// function finds a function by its name in sf.Func.
func (k *Kit) function(name string) *plan.Function {
	k.t.Helper()
	var names []string
	for _, f := range k.app.Functions {
		_, own, _ := f.Name.Split()
		if own == name {
			return f
		}
		names = append(names, own)
	}
	k.fatalf("the application has no function %q, only %s", name, names)
	return nil
}

// identified gives a message an id and a time, as a worker does, and encodes it.
func (k *Kit) identified(v statefun.TypedValue, at time.Time) []byte {
	k.t.Helper()
	k.count++
	for _, h := range protocol.Identified(fmt.Sprint("test/", k.count), at) {
		v = v.WithHeaders(statefun.Header(h))
	}
	argument, err := v.AppendBinary(nil)
	k.must(err)
	return argument
}

func wireAddress(a sf.Address) protocol.Address {
	namespace, name, _ := a.Type.Split() // The harness refuses a wrong name.
	return protocol.Address{Type: protocol.TypeName{Namespace: namespace, Name: name}, ID: a.ID}
}

func addressOf(a protocol.Address) sf.Address { return statefun.TypeName(a.Type.String()).At(a.ID) }

// failed takes the error of a handler.
func (k *Kit) failed(err error) {
	k.t.Helper()
	if k.tried == nil {
		k.must(err)
	} else if err != nil {
		*k.tried = errors.Join(*k.tried, err)
	}
}

func (k *Kit) must(err error) {
	k.t.Helper()
	if err != nil {
		k.fatalf("%v", err)
	}
}

func (k *Kit) fatalf(format string, args ...any) {
	k.t.Helper()
	k.t.Fatalf("sftest: "+format, args...)
}

// harnessTest is the test as the harness sees it.
type harnessTest struct{ kit *Kit }

func (h harnessTest) Helper() {}

func (h harnessTest) Fatalf(format string, args ...any) {
	h.kit.t.Helper()
	h.kit.failed(fmt.Errorf(format, args...))
}

func (h harnessTest) Logf(format string, args ...any) { h.kit.t.Logf(format, args...) }

// noTest stands for the test that an example lacks.
type noTest struct{}

func (noTest) Helper()                           {}
func (noTest) Cleanup(func())                    {}
func (noTest) Logf(format string, args ...any)   { fmt.Fprintf(os.Stderr, format+"\n", args...) }
func (noTest) Errorf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (noTest) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
