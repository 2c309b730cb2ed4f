package workflow_test

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type hidden struct{ cents int }

type Wrong struct {
	Count    int                     `state:"count"`
	Timer    sf.Timer[Go]            `timer:"late"`
	Grouped  []workflow.Signal[Go]   `state:"-"`
	Empty    workflow.Action[string] `step:"empty"`
	Untagged workflow.Action[string]
	Options  workflow.Action[string]    `step:"options,attempts=0,losses=1,pause=2m,longestPause=1m"`
	Lossy    workflow.Action[hidden]    `step:"lossy"`
	Foreign  workflow.Action[Letter]    `step:"foreign"`
	Taken    workflow.Step[Page, int64] `step:"read,concurrent=4,cancellable"`
	Start    workflow.Signal[Go]
	Unsent   workflow.Signal[Note]
	Cancel   workflow.Signal[workflow.Cancel]
	Call     workflow.Call[Scan, Page, int64]
	Child    workflow.Child[Stock, Reserve, bool]
	Reply    workflow.Call[Stock, Release, bool]
	Ignored  workflow.To[Stock, Reserve]
	lower    workflow.To[Stock, Release]
}

func (w *Wrong) Run(*workflow.Context, Go) error { _, _ = w.lower, hidden{}.cents; return nil }
func (*Wrong) Handle(*sf.Context, Note) error    { return nil }

type NoRun struct{}

type BadRun struct{}

func (*BadRun) Run(context.Context, Go) error { return nil }

func TestAllMistakesAreRefusedAtOnceWithTheirLines(t *testing.T) {
	act, read := workflow.Act(func(context.Context, string) error { return nil }), func(context.Context, Page) (int64, error) { return 0, nil }
	wrong := Wrong{
		Untagged: act, Options: act, Lossy: workflow.Act(func(context.Context, hidden) error { return nil }),
		Foreign: workflow.ActWith((*Expense).mail), Taken: workflow.Do(read),
	}
	err := sf.New("lab", sf.Options{BacklogOrder: sf.ByArrival},
		workflow.Func("scan", Scan{Read: workflow.Do(read)}, workflow.Version(0)),
		workflow.Func("wrong", wrong, sf.In[Claim]{Topic: "claims"}, sf.Batch[Go]{Topic: "go"}, workflow.SameSteps(7), workflow.Keep(time.Millisecond),
			workflow.Earlier(1, (*Wrong).Run), workflow.Earlier(2, (*Flow).Run), workflow.ReadStatus(), workflow.ReadStatus()),
		workflow.Func("none", NoRun{}), workflow.Func("bad", BadRun{}), sf.Func("stock", Stock{}, workflow.Web()),
	).Check()
	expectError(t, err,
		"Wrong.Count cannot be a state", "Wrong.Timer is a field of a function", "Wrong.Grouped holds a step", "Wrong.Empty has no function",
		"Wrong.Untagged needs a tag", `has the option "attempts=0"`, "has losses=1", "longestPause below its pause", "cents",
		"Wrong.Foreign has a method of workflow_test.Expense", `Scan.Read and Wrong.Taken are both the step "read"`,
		"Wrong.Run and Wrong.Start both take lab/Go", "nothing sends lab/Note to Wrong.Unsent", "nothing sends lab/Go to Wrong.Run",
		"Wrong.Cancel cannot take", "Wrong.Call calls the workflow", "Wrong.Child has the function", "Wrong.Reply waits for bool",
		"Wrong.Ignored takes no reply", "Wrong.lower cannot be set", "Wrong.Handle is a handler", "neither the start nor a signal",
		"neither sf.Windows nor sf.Batch", "names the version 7", "at least a second", "version 1 is both Run and this code",
		"workflow.Earlier gets a func(*workflow_test.Flow", "workflow.ReadStatus() twice", "it has no method Run", "BadRun.Run is no workflow",
		"the version 0 is below 1", "workflow.Web() is only for workflow.Func",
	)
	for _, line := range strings.Split(err.Error(), "\n")[1:] {
		if !regexp.MustCompile(`^\S+_test\.go:\d+: lab/\w+: `).MatchString(line) {
			t.Errorf("this mistake lacks its line: %s", line)
		}
	}
}

type Impatient struct {
	Scan workflow.Child[Scan, Page, string]
}

func (*Impatient) Run(*workflow.Context, Go) error { return nil }

func TestAChildMustReturnWhatItsParentWaitsFor(t *testing.T) {
	read := workflow.Do(func(context.Context, Page) (int64, error) { return 0, nil })
	app := sf.New("lab", workflow.Func("parent", Impatient{}, workflow.Web()), workflow.Func("scan", Scan{Read: read}))
	expectError(t, app.Check(), "Impatient.Scan waits for string, but lab/scan returns int64")
}

// The expected values are those that Python generates for the same application.
func TestTheModuleHasTheStepsAndTheTypesOfPython(t *testing.T) {
	p, err := sf.PlanOf((&lab{}).app(saga, workflow.ReadStatus()))
	equal(t, err, nil)
	module := string(p.Module(plan.DefaultAddresses))
	for _, want := range []string{
		`wiring: "w191026856f6ce396"`,
		`types: ["lab/Go","statefun.workflow/Status","lab/Note","statefun.workflow/Result","statefun.workflow/Cancel"]`, `read: ["status"]`,
		`id: "lab/step.work"
  concurrent: 100
  drain: "120s"
  endpoint: "lab/*"
  giveUpAfter: "365d"
  maxAnswer: "1mb"
  maxAttempts: 5
  perAddress: 100
  timeout: "610s"`,
	} {
		if !strings.Contains(module, want) {
			t.Errorf("the module lacks %s:\n%s", want, module)
		}
	}
}
