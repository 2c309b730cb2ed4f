package workflow_test

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type (
	Go struct {
		Text string `json:"text,omitzero"`
	}
	Note Go
	// A script is the code of a Flow.
	script = func(f *Flow, ctx *workflow.Context) (string, error)
)

// A Flow is a workflow whose code each test writes.
type Flow struct {
	Code   script                        `state:"-"`
	Work   workflow.Step[string, string] `step:"work,attempts=3"`
	Export workflow.Step[string, string] `step:"export,cancellable"`
	Note   workflow.Signal[Note]
	Part   workflow.Child[Part, Go, string]
	Abroad workflow.Child[sf.Remote, Go, []string] `function:"python/flow"`
	Log    workflow.Out[string]                    `topic:"log"`
}

func (f *Flow) Run(ctx *workflow.Context, _ Go) (string, error) { return f.Code(f, ctx) }

// do runs the step work, with a compensation before it if undo is not empty.
func (f *Flow) do(ctx *workflow.Context, what, undo string) error {
	if undo != "" {
		ctx.Undo(f.Work, func(ctx *workflow.Context) error { return f.do(ctx, undo, "") })
	}
	_, err := f.Work.Run(ctx, what)
	return err
}

// A Part is a child that works, and then sleeps for an hour.
type Part struct {
	Work workflow.Step[string, string] `step:"work,attempts=3"`
}

func (p *Part) Run(ctx *workflow.Context, g Go) (string, error) {
	if g.Text == "" {
		return "", sf.Invalid("the text is empty")
	}
	if err := (&Flow{Work: p.Work}).do(ctx, g.Text, "undo "+g.Text); err != nil {
		return "", err
	}
	return g.Text, ctx.Sleep(time.Hour)
}

// A lab runs one Flow with the id a. Its steps fail for the values in down.
type lab struct {
	*sftest.Kit
	t    *testing.T
	did  []string
	keys map[string][]string // by value
	down map[string]error
}

func newLab(t *testing.T, code script, options ...sftest.Option) *lab {
	t.Helper()
	l := &lab{t: t, keys: map[string][]string{}, down: map[string]error{}}
	l.Kit = sftest.New(t, l.app(code), options...)
	return l
}

func (l *lab) app(code script, inputs ...sf.Input) *sf.App {
	work := workflow.Do(l.work)
	inputs = append(inputs, sf.In[Go]{Topic: "starts"}, sf.In[Note]{Topic: "notes"}, workflow.Web(), workflow.DropUntaken())
	return sf.New("lab", sf.Options{BacklogOrder: sf.ByArrival}, workflow.Func("flow", Flow{Code: code, Work: work, Export: workflow.Do(l.work)}, inputs...), workflow.Func("part", Part{Work: work}))
}

// work fails the test if a key names two requests.
func (l *lab) work(ctx context.Context, what string) (string, error) {
	key := workflow.Key(ctx)
	for other, keys := range l.keys {
		if other != what && slices.Contains(keys, key) {
			l.t.Errorf("%q and %q have one key", other, what)
		}
	}
	if !slices.Contains(l.keys[what], key) {
		l.keys[what] = append(l.keys[what], key)
	}
	if ctx.Err() != nil {
		l.did = append(l.did, "stopped "+what)
		return "", ctx.Err()
	}
	l.did = append(l.did, what)
	return what, l.down[what]
}

func (l *lab) start() {
	l.t.Helper()
	l.Produce("starts", "a", Go{})
}

func (l *lab) expect(state, did string) {
	l.t.Helper()
	if s := l.Status("flow", "a"); s.State != state || strings.Join(l.did, ",") != did {
		l.t.Fatalf("the run is %+v after %q, want %s after %q", s, l.did, state, did)
	}
}

func (l *lab) expectResult(want string) {
	l.t.Helper()
	if got, err := sftest.Result[string](l.Kit, "flow", "a"); got != want || err != nil {
		l.t.Fatalf("the result is %q, %v, want %q", got, err, want)
	}
}

func (l *lab) retry(options sftest.RetryOptions) {
	l.t.Helper()
	if err := l.RetryWith("flow", "a", options); err != nil {
		l.t.Fatal(err)
	}
}

// expectKeys compares how many keys each value has had.
func (l *lab) expectKeys(want map[string]int) {
	l.t.Helper()
	got := map[string]int{}
	for what := range want {
		got[what] = len(l.keys[what])
	}
	equal(l.t, got, want)
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func expectError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got the error %v, want one with %q", err, part)
		}
	}
}

// saga charges, and refunds unless a note comes within an hour.
func saga(f *Flow, ctx *workflow.Context) (string, error) {
	if err := f.do(ctx, "charge", "refund"); err != nil {
		return "", err
	}
	inTime, stop := ctx.WithTimeout(time.Hour)
	defer stop()
	n, err := f.Note.Receive(inTime)
	return n.Text, err
}
