package workflow

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// Retry is the message of type RetryType. It names the run and the epoch of the history, so a repeat of the message does nothing.
type Retry struct {
	Run    string `json:"run"`
	Epoch  int    `json:"epoch"`
	Step   string `json:"step,omitempty"`    // by default that of the run's end
	NewKey bool   `json:"new_key,omitempty"` // for that step alone
	Force  bool   `json:"force,omitempty"`
	// AcceptKeyChange overcomes RetryPreview.NeedsAcceptance.
	AcceptKeyChange bool `json:"accept_key_change,omitempty"`
}

// Restart is the message of type RestartType. It names its history as a Retry does.
type Restart struct {
	Run   string `json:"run"`
	Epoch int    `json:"epoch"`
	Force bool   `json:"force,omitempty"` // overcomes GotCancel, and RestartPlan.NotUndone
}

// A RestartPlan says what a Restart does outside the run. Its lists have the names of steps.
type RestartPlan struct {
	// Again are the steps that have had an effect, and that the new run takes with new keys.
	Again []string `json:"again,omitempty"`
	// Undone are the compensations that have succeeded, and NotUndone the others.
	Undone    []string `json:"undone,omitempty"`
	NotUndone []string `json:"notUndone,omitempty"`
	Signals   []string `json:"signals,omitempty"` // that the run has received, and does not get again
}

// PlanRestart returns what a Restart does after a history.
func (j *Journal) PlanRestart() *RestartPlan {
	plan := &RestartPlan{}
	for i := range j.Steps {
		switch s := &j.Steps[i]; {
		case s.mayUndo() && !s.is(sendStep) && (s.Done == 0 || s.hasFailed()):
			plan.NotUndone = append(plan.NotUndone, s.Name)
		case s.mayUndo():
			plan.Undone = append(plan.Undone, s.Name)
		case s.is(runStep, callStep, requestStep, sendStep, publishStep) && !s.Left && !s.hasFailed():
			plan.Again = append(plan.Again, s.Name)
		case s.is("receive") && s.Done > 0:
			plan.Signals = append(plan.Signals, s.Name)
		}
	}
	return plan
}

// Describe words the plan for the command and the console. Lines after the first are indented.
func (p *RestartPlan) Describe(join func(names []string) string) string {
	return "as a new run from its start, with new idempotency keys" +
		listLine("is done again, also if it was not undone", p.Again, join) +
		listLine("may have undone steps", p.Undone, join) +
		listLine("has not succeeded, so what it undoes is done twice", p.NotUndone, join) +
		listLine("waits for a new signal", p.Signals, join)
}

func listLine(label string, names []string, join func(names []string) string) string {
	if len(names) == 0 {
		return ""
	}
	return "\n  " + label + ": " + join(names)
}

var inHandler = regexp.MustCompile(`^(\d+\.\d+ )*(finally|except) `)

// mayUndo reports whether the step may be a compensation. One in finally may be that without any failure.
func (s *Step) mayUndo() bool {
	return s.is(runStep, callStep, requestStep, sendStep) && (s.Undo || inHandler.MatchString(s.Key))
}

// A Plan says what a Retry does outside the run. It follows the rules of the SDKs, which carry it out. Its lists have the names of steps.
type Plan struct {
	From string `json:"from,omitempty"` // empty: from the start
	// Again are the steps that begin again at once, or as soon as the limit of their gather allows.
	// Later are those that the run forgets, and that repeat if the code comes to them again.
	Again []string `json:"again,omitempty"`
	Later []string `json:"later,omitempty"`
	// Undone are those of Later that may have undone steps whose results stay. See ForgetsCompensations.
	Undone []string `json:"undoing,omitempty"`
	// FromCompensation says that the run goes on undoing, and keeps any Cancel that has made it do so.
	FromCompensation bool `json:"fromCompensation,omitempty"`
	Kept             int  `json:"keptSteps"`
	// Beside counts those of Kept that other branches have begun after the failure.
	Beside int `json:"keptOfOtherBranches,omitempty"`
	// BeforeCancel says that the run goes on from where its first Cancel reached it, because the step is not before that.
	BeforeCancel bool `json:"beforeCancel,omitempty"`
}

// PlanRetry returns what a Retry from a step does to a history. An empty name stands for the step of its end. It returns nil if there is no such step.
func (j *Journal) PlanRetry(step string) *Plan {
	plan := &Plan{From: cmp.Or(step, j.End.Step)}
	from := slices.IndexFunc(j.Steps, func(s Step) bool { return s.Name == plan.From })
	if from < 0 && plan.From != "" {
		return nil
	}
	cut, fromFailure := j.cutAt(from), plan.From == j.End.Step
	plan.FromCompensation = from >= 0 && j.Steps[from].mayUndo()
	for i := range j.Steps {
		switch s := &j.Steps[i]; {
		case s.is(cancelStep) && s.Done == cut:
			plan.BeforeCancel = true
		case s.Done > 0 && s.Done < cut && !s.Left:
			plan.Kept++
		case !s.is(runStep, callStep, requestStep, sendStep, publishStep):
		case s.Left && !s.Undo: // It was taken back before it had an effect.
		case s.Turn >= cut && fromFailure && s.Retry == "keep":
			plan.Kept++
			plan.Beside++
		case s.Turn >= cut:
			plan.Later = append(plan.Later, s.Name)
			if s.mayUndo() {
				plan.Undone = append(plan.Undone, s.Name)
			}
		case s.is(sendStep, publishStep):
			plan.Kept++
		case i == from, s.Done == 0, s.Done >= cut && (s.hasFailed() || s.Full || fromFailure && s.Retry == "repeat"):
			plan.Again = append(plan.Again, s.Name)
		default:
			plan.Kept++
		}
	}
	return plan
}

// cutAt returns the first turn whose steps are forgotten by a Retry from the step with an index.
func (j *Journal) cutAt(from int) int {
	if from < 0 {
		return 0
	}
	s := &j.Steps[from]
	cut := cmp.Or(s.Done, s.Turn+1)
	if s.is(sendStep, publishStep) {
		cut = s.Turn
	}
	if first := slices.IndexFunc(j.Steps, func(s Step) bool { return s.is(cancelStep) }); first >= 0 && !s.mayUndo() {
		return min(cut, j.Steps[first].Done)
	}
	return cut
}

// ForgetsCompensations reports whether the run would go on as if it had undone nothing. The SDKs refuse that.
// Behind a compensation they refuse only if the code may miss a later one, which their preview tells.
func (p *Plan) ForgetsCompensations() bool { return len(p.Undone) > 0 && !p.FromCompensation }

// HasKey reports whether the retry begins at a step that has an idempotency key.
func (p *Plan) HasKey() bool {
	return slices.Contains(p.Again, p.From) || slices.Contains(p.Later, p.From)
}

// Describe words the plan for the command and the console. Lines after the first are indented.
func (p *Plan) Describe(preview *RetryPreview, newKey, overtaken bool, join func(names []string) string) string {
	text := "from the start"
	if p.BeforeCancel {
		text = "from where the Cancel reached it"
	} else if p.From != "" {
		text = fmt.Sprintf("from the step %q", p.From)
	}
	text += ", keeping " + wording.Count(p.Kept, "step", "steps")
	if p.Beside > 0 {
		text += "\n  repeats only if the code now sends other values, or cannot read the result: " +
			wording.Count(p.Beside, "kept step", "kept steps") + " of other branches"
	}
	text += listLine("repeats at once", p.Again, join) + listLine("repeats if the code gets there again", p.Later, join)
	switch {
	case len(p.Again)+len(p.Later) == 0 && preview.Refusal == "":
		text += "\n  no step with an effect repeats"
	case newKey:
		text += fmt.Sprintf("\n  %q gets a new idempotency key, so its work may be done twice\n  %s", p.From, preview.describe("the other keys", join))
	default:
		text += "\n  " + preview.describe("the idempotency keys", join)
	}
	if overtaken {
		text += "\n  a later run of the same id has ended since, so this one comes out of its order"
	}
	return text
}

// A RetryObstacle is a reason for which the SDKs refuse a Restart, and a Retry from any step.
type RetryObstacle int

// The obstacles. Force overcomes only GotCancel.
const (
	NoObstacle RetryObstacle = iota
	UnderWay
	NeverEnded
	StepsNotKept
	EndedAsDone
	GotCancel
)

// ObstacleToRetry checks the run that HistoryOf finds by a name. It needs no pages.
func (r *Run) ObstacleToRetry(run string) RetryObstacle {
	history := r.HistoryOf(run)
	if r.Ended != nil && r.Ended.Run == "" { // An SDK that knows no history leaves that of an earlier run.
		history = nil
	}
	switch ended := r.Outcome(); {
	case r.Journal != nil:
		return UnderWay
	case ended == nil:
		return NeverEnded
	case history == nil && (run != "" || ended.State != Done):
		return StepsNotKept
	case history == nil || history.End.State == Done:
		return EndedAsDone
	case history.End.Cancel:
		return GotCancel
	}
	return NoObstacle
}
