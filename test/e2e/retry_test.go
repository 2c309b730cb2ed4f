package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestARetryRepeatsWhatItHasAnnounced compares the plan that the command makes of a history with what the Python SDK then does. The calls go to a
// canary and are recorded, because both have to cope with pages, which the SDK declares in the middle of a run.
func TestARetryRepeatsWhatItHasAnnounced(t *testing.T) {
	t.Parallel()
	r := newRepairs(t)
	r.cluster.send(t, &kgo.Record{Topic: r.topic("tickets"), Key: []byte("a"), Value: []byte(`{"text":"my kettle leaks"}`)},
		&kgo.Record{Topic: r.topic("tickets"), Key: []byte("undone"), Value: []byte(`{"text":"","undo":true}`)})
	shown := r.await("a", workflow.Failed)
	if read, charge := shown.Steps[0], shown.Steps[4]; !strings.Contains(shown.Start.Text(), "kettle") || read.TookMs < 20 || read.Attempts != 1 ||
		!charge.Began.After(read.Began) || charge.State != workflow.StepFailed || charge.Attempts != 1 || !strings.Contains(charge.Outcome(), "the bank said no") {
		t.Errorf("the run began with %s, and has the steps %+v and %+v", shown.Start.Text(), read, charge)
	}

	r.retry("a", 0)
	for _, step := range shown.Steps {
		r.retry("a", 0, "--from", step.Name, "--accept-key-change")
	}
	r.retry("a", 1, "--new-key")
	r.await("undone", workflow.Failed)
	r.expect(0, new(any), "state", "get", "repairs/repair/undone", "history_2")
	r.expect(6, new(any), "workflows", "retry", "repairs/repair/undone", "--yes")
	r.expect(6, new(any), "workflows", "retry", "repairs/repair/undone", "--yes", "--force", "--from", "run reserve")
	r.expect(0, new(any), "workflows", "restart", "repairs/repair/undone", "--yes", "--timeout", "1m")
	r.await("undone", workflow.Failed)

	if err := os.WriteFile(filepath.Join(r.steps, "repaired"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var all retried
	r.expect(7, &all, "workflows", "retry", "--function", "repairs/repair", "--since", "1h", "--yes", "--timeout", "1m")
	r.await("a", workflow.Done)
	if len(all.Runs) != 2 {
		t.Errorf("the filter has selected %+v", all.Runs)
	}
	r.expect(0, &all, "workflows", "retry", "--function", "repairs/repair", "--prefix", "a", "--yes")
	if len(all.Runs) > 0 {
		t.Errorf("the filter selects the run that is done: %+v", all.Runs)
	}

	before := r.effects("a")
	var report rehearsal.Report
	r.expect(0, &report, "rehearse", "repairs/repair", "--url", r.url, "--pause", "0s", "--timeout", "1m")
	if after := r.effects("a"); report.Equal == 0 || !slices.Equal(before, after) {
		t.Errorf("a rehearsal of %d equal calls has changed the effects from %q to %q", report.Equal, before, after)
	}
	if r.node.metric("statefun_canary_calls_total", `version="canary"`) == 0 || r.node.metric("statefun_canary_failures_total") > 0 {
		t.Error("the canary has not answered all its calls")
	}
}

// repairs is the application of testdata/repairs.py.
type repairs struct {
	*app
	node       *worker
	steps, url string // the folder in which steps leave their lines, and the URL of the functions
}

type shownRun struct {
	State string
	Start *workflow.Message
	Steps []workflow.Span
}

type retried struct {
	Runs []struct {
		Plan    workflow.Plan
		Preview json.RawMessage
	}
}

func newRepairs(t *testing.T) *repairs {
	r := &repairs{app: newApp(t, needBroker(t, embedded)), steps: t.TempDir()}
	r.cluster.createTopic(t, r.topic("tickets"), 1)
	r.cluster.createTopic(t, r.topic("notes"), 1)
	interpreter, err := sdks.PythonTools(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	python := func(command string, flags ...string) *exec.Cmd {
		cmd := exec.Command(interpreter, append([]string{"-m", "statefun_kafka", command, "testdata/repairs.py"}, flags...)...)
		cmd.Env = append(os.Environ(), "PYTHONPATH=../../python/src", "TOPIC_PREFIX="+r.topic(""), "STEPS_FOLDER="+r.steps)
		return cmd
	}
	address := realkafka.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	r.url = "http://" + address + "/"
	startCommand(t, "functions", python("serve", "--port", port)).awaitLine(t, "served at")
	module, err := python("module", "--brokers", r.cluster.addr(), "--url", r.url).Output()
	if err != nil {
		t.Fatal(err)
	}
	canary := fmt.Sprintf("  canary: {urlPathTemplate: %q, share: 100%%, call: 1m}\n  urlPathTemplate:", r.url+"next")
	r.setModule(strings.Replace(string(module), "  urlPathTemplate:", canary, 1),
		"---\nkind: statefun-kafka.v1/application\nspec: {partitions: 1, recording: {functions: [repairs/repair]}}\n")
	r.node = r.startReady()
	r.node.awaitRecording(t)
	return r
}

// command reads the JSON document of a command.
func (r *repairs) command(into any, args ...string) (code int, out []byte) {
	r.t.Helper()
	cmd := exec.Command(r.program, slices.Concat(args, []string{"--output", "json", "--admin", "http://" + r.node.address()})...)
	out, ended := cmd.Output()
	if err := json.Unmarshal(out, into); err != nil {
		r.t.Fatalf("%q ends with %v and prints %s: %v", args, ended, out, err)
	}
	return cmd.ProcessState.ExitCode(), out
}

func (r *repairs) expect(want int, into any, args ...string) {
	r.t.Helper()
	if code, out := r.command(into, args...); code != want {
		r.t.Fatalf("%q ends with %d, want %d: %.4000s", args, code, want, out)
	}
}

func (r *repairs) await(id, state string) (shown shownRun) {
	r.t.Helper()
	wait.Until(r.t, "the run "+id+" to be "+state, func() bool {
		shown = shownRun{}
		r.command(&shown, "workflows", "show", "repairs/repair", id)
		return shown.State == state
	})
	return shown
}

// effects returns what a run has done so far. Each effect is the name of its step, with its key behind an equals sign.
func (r *repairs) effects(id string) []string {
	lines, err := os.ReadFile(filepath.Join(r.steps, id))
	if err != nil {
		r.t.Fatal(err)
	}
	effects := strings.Split(strings.TrimSpace(string(lines)), "\n")
	r.cluster.readToEnd(r.t, r.topic("notes"), func(record *kgo.Record) {
		name := "publish " + record.Topic
		if strings.Contains(string(record.Value), "sorry") {
			name += " #2"
		}
		if string(record.Key) == id {
			effects = append(effects, name)
		}
	})
	return effects
}

// retry lets a run fail again. Its code takes the same way as before, so all steps of the plan have to repeat, and no others.
func (r *repairs) retry(id string, newKeys int, flags ...string) {
	r.t.Helper()
	before := r.effects(id)
	var said retried
	r.expect(0, &said, append([]string{"workflows", "retry", "repairs/repair", id, "--yes", "--timeout", "1m"}, flags...)...)
	// Unchanged code keeps all keys, unless the retry goes back to before the failed step.
	if preview := string(said.Runs[0].Preview); preview != "{}" && !slices.Contains(flags, "--from") {
		r.t.Errorf("the preview is %s", preview)
	}
	r.await(id, workflow.Failed)
	known := map[string]int{}
	for _, effect := range before {
		known[effect]++
	}
	var repeated, withNewKey []string
	for _, effect := range r.effects(id) {
		name, _, _ := strings.Cut(effect, "=")
		if known[effect]--; known[effect] < 0 {
			repeated = append(repeated, name)
		}
		if !slices.Contains(before, effect) {
			withNewKey = append(withNewKey, name)
		}
	}
	announced := slices.Concat(said.Runs[0].Plan.Again, said.Runs[0].Plan.Later)
	slices.Sort(announced)
	slices.Sort(repeated)
	if len(repeated) == 0 || !slices.Equal(repeated, announced) || len(withNewKey) != newKeys {
		r.t.Errorf("a retry with %q has announced %q, and repeated %q, of which %q have new keys", flags, announced, repeated, withNewKey)
	}
}
