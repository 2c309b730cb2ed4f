package workflow

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// journals has the runs that released Python packages have stored. Its README.md describes the files.
const journals = "../../../python/tests/journals"

// storedCall has the states after one call of a story.
type storedCall struct {
	states       map[string]storedState
	wroteHistory bool
}

type storedState struct{ typename, text string }

var padding = regexp.MustCompile(`<\d+ x>`)

func (s storedState) value() ([]byte, error) {
	text, err := url.PathUnescape(s.text)
	return padding.ReplaceAllFunc([]byte(text), func(found []byte) []byte {
		count, _ := strconv.Atoi(strings.Trim(string(found), "< x>"))
		return []byte(strings.Repeat("x", count))
	}), err
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// storedCalls returns the calls of all stories, under names such as "queue 3".
func storedCalls(t *testing.T) map[string]storedCall {
	t.Helper()
	paths, _ := filepath.Glob(journals + "/stories/*.txt")
	if len(paths) == 0 {
		t.Fatal("no stories in", journals)
	}
	calls := map[string]storedCall{}
	for _, path := range paths {
		story, err := os.ReadFile(path)
		noError(t, err)
		committed, rows := map[string]storedState{}, map[string][]string{}
		for i, text := range strings.Split(strings.TrimSpace(string(story)), "\n\n") {
			call := storedCall{maps.Clone(committed), strings.Contains(text, "\nstate history ")}
			call.apply(text, rows)
			if strings.Fields(text)[2] == "committed" {
				committed = call.states
			}
			calls[fmt.Sprint(strings.TrimSuffix(filepath.Base(path), ".txt"), " ", i+1)] = call
		}
	}
	return calls
}

// apply changes the states as the text of the call says. previous has the last rows of each state.
func (c storedCall) apply(text string, previous map[string][]string) {
	for line := range strings.SplitSeq(strings.ReplaceAll(text, "\n    ", "\t"), "\n") {
		rows := strings.Split(line, "\t")
		head, value, _ := strings.Cut(rows[0], " | ")
		switch words := strings.Fields(head); words[0] {
		case "delete":
			delete(c.states, words[1])
		case "state":
			previous[words[1]] = withUnchanged(rows[1:], previous[words[1]])
			c.states[words[1]] = storedState{words[2], value + strings.Join(previous[words[1]], "")}
		}
	}
}

func withUnchanged(rows, previous []string) (all []string) {
	for _, row := range rows {
		if count, err := strconv.Atoi(strings.TrimSuffix(row, " unchanged")); err == nil {
			all = append(all, previous[len(all):][:count]...)
		} else {
			all = append(all, row)
		}
	}
	return all
}

func (c storedCall) run(t *testing.T) *Run {
	t.Helper()
	run := &Run{}
	for _, state := range c.states {
		value, err := state.value()
		noError(t, err)
		noError(t, run.Add(state.typename, value))
	}
	noError(t, run.ReadPages(func(name string) ([]byte, error) { return c.states[name].value() }))
	return run
}

func TestStoredRunsHaveTheStepsAndSignalsThatPythonHasCounted(t *testing.T) {
	t.Parallel()
	for name, call := range storedCalls(t) {
		run := call.run(t)
		for _, history := range run.Histories() {
			if len(history.Steps) != history.End.Steps || !HasEnded(history.End.State) {
				t.Errorf("%s: a history has %d steps, and the end %+v", name, len(history.Steps), history.End)
			}
		}
		if run.Journal == nil {
			continue
		}
		var want struct{ Steps, Signals int }
		noError(t, json.Unmarshal([]byte(call.states["status"].text), &want))
		if signals, starts := run.Unread(); len(run.Journal.Steps) != want.Steps || signals+starts != want.Signals {
			t.Errorf("%s: %d steps, %d signals and %d starts, want %+v", name, len(run.Journal.Steps), signals, starts, want)
		}
	}
}

// pythonRetry is a line of retries.jsonl: the steps whose effects Python has repeated in the call
// of the Retry and in later calls, and why it refuses that Retry without force.
type pythonRetry struct {
	Story, Step, Refusal string
	Call                 int
	AtOnce, Later        []string
}

func TestAPlanAnnouncesWhatPythonRepeats(t *testing.T) {
	t.Parallel()
	lines, err := os.ReadFile(journals + "/retries.jsonl")
	noError(t, err)
	retries := map[string]*pythonRetry{}
	for line := range strings.Lines(string(lines)) {
		retry := &pythonRetry{}
		noError(t, json.Unmarshal([]byte(line), retry))
		retries[fmt.Sprintf("%s %d %s", retry.Story, retry.Call, retry.Step)] = retry
	}
	for name, call := range storedCalls(t) {
		if !call.wroteHistory {
			continue
		}
		history := call.run(t).History
		for _, step := range history.Steps {
			t.Run(name+" "+step.Name, func(t *testing.T) { comparePlan(t, history, retries[name+" "+step.Name]) })
		}
	}
}

func comparePlan(t *testing.T, history *Journal, python *pythonRetry) {
	if python == nil {
		t.Fatal("retries.jsonl has no line for this step")
	}
	plan := history.PlanRetry(python.Step)
	if isRefused := strings.Contains(python.Refusal, "may have undone"); isRefused || plan.ForgetsCompensations() {
		if len(plan.Undone) == 0 || len(python.AtOnce)+len(python.Later) > 0 {
			t.Errorf("the plan has the compensations %q, and Python has %+v", plan.Undone, python)
		}
		return
	}
	if history.End.Cancel && len(plan.Undone) > 0 && len(python.AtOnce) == 0 {
		return // The Cancel hides the refusal by which Python keeps a later compensation from being missed.
	}
	for _, step := range history.Steps {
		again, later := slices.Contains(plan.Again, step.Name), slices.Contains(plan.Later, step.Name)
		atOnce := slices.Contains(python.AtOnce, step.Name)
		// The retried run succeeds, so it needs no compensation and cancels no child.
		needless := step.Undo || strings.HasSuffix(step.Name, " Cancel")
		switch repeats := atOnce || slices.Contains(python.Later, step.Name); {
		case repeats && !again && !later:
			t.Errorf("Python repeats %q, which the plan does not announce: %+v", step.Name, plan)
		case again && !atOnce && python.Story != "limits": // A history does not tell the limit of a gather.
			t.Errorf("Python does not begin %q at once: %+v", step.Name, python)
		case !repeats && (again || later && !needless):
			t.Errorf("Python does not repeat %q: %+v", step.Name, python)
		}
	}
	needsForce := history.End.Cancel || history.End.State == Done
	if needsForce != (python.Refusal != "") {
		t.Errorf("the plan has the compensations %q, and Python's refusal is %q", plan.Undone, python.Refusal)
	}
}
