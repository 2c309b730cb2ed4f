package binary

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// These types are the client's copies of those in testdata/orders.
type (
	placeOrder struct {
		Cents int64 `json:"cents"`
	}
	approveOrder struct {
		By string `json:"by"`
	}
)

func (placeOrder) TypeName() string   { return "shop/Place" }
func (approveOrder) TypeName() string { return "shop/Approve" }

// An orderShop is that program with its broker, and the worker that runs now.
type orderShop struct {
	program
	orders           workflow.Client[placeOrder, []string]
	broker, stateDir string
	admin            string
	worker, server   *process.Process // the server is the worker, unless it is separate
}

// run starts the worker, with the functions in its process or behind HTTP.
func (s *orderShop) run(t *testing.T, isSeparate bool) {
	flags := []string{"run", "--brokers", s.broker, "--state-dir", s.stateDir, "--admin-addr", freePort, "--drain", "1s"}
	flags = append(flags, "--module", write(t, filepath.Join(t.TempDir(), "recording.yaml"),
		"kind: statefun-kafka.v1/application\nspec: {id: shop, recording: {functions: [shop/*]}}\n"))
	if isSeparate {
		s.server = s.start(t, "serve", "--port", "0")
		separate := program{path: filepath.Join(t.TempDir(), "statefun-kafka"), folder: s.folder, env: s.env}
		must(t, process.Build(t.Context(), separate.path))
		module := s.says(t, 0, "shop/step.ship", "module", "--url", urlOf(t, s.server), "--web-addr", freePort)
		s.worker = separate.start(t, append(flags, "--module", write(t, filepath.Join(t.TempDir(), "module.yaml"), module))...)
	} else {
		s.worker = s.start(t, append(flags, "--web-addr", freePort)...)
		s.server = s.worker
	}
	s.admin = "http://" + attribute(t, s.worker, "admin")
	s.orders = workflow.Client[placeOrder, []string]{URL: "http://" + attribute(t, s.worker, "listen"), Workflow: "shop/order", Version: 1}
}

// eventually runs a command until it prints the text.
func (s *orderShop) eventually(t *testing.T, text string, args ...string) {
	t.Helper()
	var out []byte
	for ctx := wait.Context(t); ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		if out, _ = s.command(context.Background(), append(args, "--admin", s.admin)...).CombinedOutput(); strings.Contains(string(out), text) {
			return
		}
	}
	t.Fatalf("%v does not say %q:\n%s", args, text, out)
}

func (s *orderShop) place(t *testing.T, id, by string) {
	t.Helper()
	must(t, s.orders.Start(wait.Context(t), id, placeOrder{500}))
	s.eventually(t, "receive Approve", "workflows", "show", "shop/order/"+id)
	if by != "" {
		must(t, s.orders.Signal(wait.Context(t), id, approveOrder{by}))
	}
}

func (s *orderShop) expectResult(t *testing.T, id, by string) {
	t.Helper()
	if result, err := s.orders.Result(wait.Context(t), id); !slices.Equal(result, []string{"paid", by}) {
		t.Errorf("%s ends with %v, %v", id, result, err)
	}
}

func expectOutcome(t *testing.T, err error, status int, causes ...error) {
	t.Helper()
	failure, is := errors.AsType[*sf.ClientError](err)
	if !is || failure.Status != status || slices.ContainsFunc(causes, func(cause error) bool { return !errors.Is(err, cause) }) {
		t.Errorf("got %v, want status %d and %v", err, status, causes)
	}
}

// The steps share the program, which is slow to link.
func TestWorkflowsAreOperatedAlikeInBothForms(t *testing.T) {
	t.Parallel()
	s := &orderShop{program: build(t, read(t, "testdata/orders/main.go")), stateDir: t.TempDir()}
	s.broker = attribute(t, s.start(t, "broker", "--addr", freePort), "broker")
	s.run(t, false)
	s.usesTheClient(t)
	s.operates(t, "run")
	s.pausesOneRun(t)
	s.checks(t)
	s.rehearses(t)

	// An attempt that outlasts the drain is cancelled, and the other form makes it again.
	s.place(t, "moved", "slow")
	awaitLines(t, s.server, "shipping takes long", 2)
	stop(t, s.worker)
	awaitLines(t, s.server, "shipping is cancelled", 2)
	depot := write(t, filepath.Join(s.folder, "depot"), "")
	s.run(t, true)
	s.expectResult(t, "moved", "slow")
	must(t, os.Remove(depot))
	s.operates(t, "serve")
	stop(t, s.worker)

	// Changed code makes a run wait, and the commands know why.
	s.program = s.with("FEE=1")
	s.run(t, false)
	must(t, sf.Client[approveOrder, struct{}]{URL: s.orders.URL, Function: "shop/order"}.Send(wait.Context(t), "waits", approveOrder{"ada"}))
	s.eventually(t, `"run charge" gets another value`, "status")
	s.says(t, 6, "or give --force", "workflows", "cancel", "shop/order/waits", "--yes", "--admin", s.admin)
}

func awaitLines(t *testing.T, p *process.Process, text string, count int) {
	t.Helper()
	for ctx := wait.Context(t); p.Count(text) < count; time.Sleep(10 * time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatalf("%s does not say %q %d times", p.Name, text, count)
		}
	}
}

func (s *orderShop) usesTheClient(t *testing.T) {
	ctx, c := wait.Context(t), s.orders
	expectState := func(status workflow.Status, err error) string {
		must(t, err)
		return status.State + string(status.Shown)
	}
	_, err := c.Result(ctx, "o")
	expectOutcome(t, err, 404, sf.ErrRefused)
	expectOutcome(t, c.Signal(ctx, "o", approveOrder{"ada"}), 404, sf.ErrRefused)
	expectOutcome(t, c.Signal(ctx, "o", placeOrder{1}), 0, sf.ErrRefused)
	expectOutcome(t, c.Cancel(ctx, "o"), 404, sf.ErrRefused)
	states := []string{expectState(c.Status(ctx, "o"))}
	must(t, c.SignalWith(ctx, "o", approveOrder{"ada"}, workflow.SignalOptions{BeforeStart: true}))
	must(t, c.StartWith(ctx, "o", placeOrder{500}, sf.CallOptions{Key: "k"}))
	if result, err := c.Run(ctx, "o", placeOrder{500}); !slices.Equal(result, []string{"paid", "ada"}) {
		t.Errorf("the same start gives %v, %v", result, err)
	}
	states = append(states, expectState(c.Status(ctx, "o")))
	expectOutcome(t, c.CancelAgain(ctx, "o", ""), 409, sf.ErrRefused)
	_, err = workflow.Client[placeOrder, string]{URL: c.URL, Workflow: c.Workflow}.Result(ctx, "o")
	expectOutcome(t, err, 200)

	_, err = c.Run(ctx, "declined", placeOrder{0})
	expectOutcome(t, err, 422, workflow.ErrFailed, workflow.NewError("Declined", ""))
	expectOutcome(t, c.Start(ctx, "declined", placeOrder{500}), 409, sf.ErrRefused)
	states = append(states, expectState(c.Status(ctx, "declined")))

	s.place(t, "cancelled", "")
	must(t, errors.Join(c.Cancel(ctx, "cancelled"), c.Cancel(ctx, "cancelled")))
	_, err = c.Result(ctx, "cancelled")
	expectOutcome(t, err, 422, workflow.ErrFailed, workflow.ErrCancelled)
	expectOutcome(t, c.Restart(ctx, "o", ""), 409, sf.ErrRefused)
	must(t, errors.Join(c.Restart(ctx, "cancelled", "r"), c.Restart(ctx, "cancelled", "r")))
	expectOutcome(t, c.Restart(ctx, "cancelled", ""), 409, sf.ErrRefused) // The new run is under way.
	must(t, c.Cancel(ctx, "cancelled"))
	_, err = c.Result(ctx, "cancelled")
	expectOutcome(t, err, 422, workflow.ErrFailed, workflow.ErrCancelled)

	pings := workflow.Client[placeOrder, workflow.Done]{URL: c.URL, Workflow: "shop/ping"}
	_, err = pings.Run(ctx, "p", placeOrder{})
	must(t, err)
	if got := fmt.Sprint(states, expectState(pings.Status(ctx, "p"))); got != `[unknown done"paid" failed]done` {
		t.Errorf("the states are %s", got)
	}
}

func (s *orderShop) operates(t *testing.T, id string) {
	s.place(t, id, "early")
	s.eventually(t, "the depot is closed", "workflows", "list", "--state", "failed", "--prefix", id)
	s.says(t, 0, "the step ship failed in attempt 1", "workflows", "show", "shop/order/"+id, "--admin", s.admin)
	depot := write(t, filepath.Join(s.folder, "depot"), "")
	if plan := s.says(t, 0, "keys stay", "workflows", "retry", "shop/order/"+id, "--yes", "--admin", s.admin); strings.Contains(plan, "not checked") {
		t.Errorf("the retry has no preview: %s", plan)
	}
	s.eventually(t, id+": done", "workflows", "show", "shop/order/"+id)
	s.expectResult(t, id, "early")
	must(t, os.Remove(depot))

	s.place(t, id+"-slow", "slow")
	await(t, s.server, "shipping takes long")
	s.says(t, 0, "the run of shop/order/"+id+"-slow", "workflows", "cancel", "shop/order/"+id+"-slow", "--yes", "--admin", s.admin)
	_, err := s.orders.Result(wait.Context(t), id+"-slow")
	expectOutcome(t, err, 422, workflow.ErrCancelled)
	await(t, s.server, "shipping is cancelled")
}

func (s *orderShop) pausesOneRun(t *testing.T) {
	s.place(t, "held", "")
	s.says(t, 0, "shop/order/held", "pause", "shop/order/held", "--yes", "--admin", s.admin)
	s.eventually(t, "paused:", "workflows", "show", "shop/order/held")
	signals := sf.Client[approveOrder, struct{}]{URL: s.orders.URL, Function: "shop/order"}
	must(t, signals.Send(wait.Context(t), "held", approveOrder{"ada"}))

	// A later run makes all its steps, while the signal still waits.
	s.place(t, "free", "bob")
	s.expectResult(t, "free", "bob")
	s.eventually(t, "messages wait:  1", "workflows", "show", "shop/order/held")
	s.says(t, 0, "waits for:      receive Approve", "workflows", "show", "shop/order/held", "--admin", s.admin)

	s.says(t, 0, "shop/order/held", "resume", "shop/order/held", "--yes", "--admin", s.admin)
	s.expectResult(t, "held", "ada")
}

func (s *orderShop) checks(t *testing.T) {
	s.place(t, "waits", "")
	s.says(t, 0, "", "state", "export", "--brokers", s.broker, "runs.jsonl")
	s.says(t, 0, "waits    receive Approve", "check", "runs.jsonl", "--strict")
	s.says(t, 0, `{"runs":1,"misfits":0,`, "check", "--output", "json", "runs.jsonl")
	s.with("FEE=1").says(t, 1, `"run charge" gets another value than in the run (`, "check", "runs.jsonl")
	s.with("SHOWN=!").says(t, 0, "warning: ", "check", "runs.jsonl")
	s.with("SHOWN=!").says(t, 1, "with --strict", "check", "runs.jsonl", "--strict")
	s.says(t, 1, "lacks its first line", "check", "-")
	s.says(t, 1, "no such file", "check", "absent.jsonl")
	s.says(t, 2, "check takes one EXPORT", "check")
	s.says(t, 2, "check takes one EXPORT", "check", "runs.jsonl", "more.jsonl")
}

func (s *orderShop) rehearses(t *testing.T) {
	rehearse := []string{"rehearse", "shop/order", "--pause", "1ms", "--url"}
	s.eventually(t, " 0 different", append(rehearse, urlOf(t, s.start(t, "serve", "--port", "0")))...)
	s.eventually(t, "status 409", append(rehearse, urlOf(t, s.with("FEE=1").start(t, "serve", "--port", "0")))...)
}
