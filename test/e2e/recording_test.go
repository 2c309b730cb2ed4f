package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// recordedGreeter is the greeter under a steady load, with modules that do and do not record its persons.
type recordedGreeter struct {
	*app
	documents []string
	greetings *reader.Reader
	visits    *visitor
	stop      func()
}

func newRecordedGreeter(t *testing.T, c *cluster) *recordedGreeter {
	g := &recordedGreeter{app: newApp(t, c)}
	c.createTopic(t, g.topic("names"), 4)
	c.createTopic(t, g.topic("greetings"), 2)
	g.documents = []string{
		endpoint("greeter.fns/*", serve(t, greeter(t, g.topic("greetings"))).url()),
		ingress("greeter.io/names", ingressTopic{"names", "greeter.types/visit", []string{"greeter.fns/person"}}), egress("greeter.io/greetings"),
	}
	g.greetings, g.visits = c.read(t, g.topic("greetings")), &visitor{t: t, cluster: c, topic: g.topic("names")}
	g.stop = g.visits.often(4)
	t.Cleanup(g.stop)
	return g
}

func (g *recordedGreeter) records(on bool) {
	spec := "{partitions: 4}"
	if on {
		spec = "{partitions: 4, recording: {functions: [greeter.fns/person]}}"
	}
	g.setModule(append([]string{"kind: statefun-kafka.v1/application\nspec: " + spec + "\n---\n"}, g.documents...)...)
}

// goesOn waits until each name has been greeted twice more.
func (g *recordedGreeter) goesOn(what string) {
	g.t.Helper()
	before, _ := g.greetings.All()
	wait.WithProgress(g.t, "greetings "+what, func() (int, bool) { // more greetings of the other names are no progress
		all, _ := g.greetings.All()
		counts, twice := map[string]int{}, 0
		for _, r := range all[len(before):] {
			if counts[string(r.Key)]++; counts[string(r.Key)] == 2 {
				twice++
			}
		}
		return twice, twice == 20
	})
}

// awaitRecording waits until a worker records calls. One whose topic for them is slow to come gets ready without.
func (w *worker) awaitRecording(t *testing.T) {
	t.Helper()
	wait.Until(t, "calls to be recorded", func() bool { return w.metric("statefun_recording_share_ratio") == 1 })
}

func (g *recordedGreeter) checkGreetings() {
	g.stop()
	checkGreetings(g.t, g.greetings, g.visits.sent, func(name string, n int) string { return fmt.Sprintf("Hello %s, visit %d", name, n) })
}

// TestRecordingBesideAWorkerThatRecordsNothing lets a worker with the new module, which records, and one with the old module take partitions
// from each other, and kills both. The visits that the recorded calls lack must be exactly those that the old one has counted, and each such
// place must be known as a gap.
func TestRecordingBesideAWorkerThatRecordsNothing(t *testing.T) {
	t.Parallel()
	c := needBroker(t, kafka44)
	g, folders := newRecordedGreeter(t, c), t.TempDir()
	run := func(name string) *worker {
		g.records(name == "new")
		g.folder, g.worker = filepath.Join(folders, name), name
		return g.startReady()
	}
	recorder := run("new")
	g.goesOn("by the recording worker")
	recorder.Kill()
	recorder = run("new")
	g.goesOn("after its kill")
	old := run("old")
	wait.Until(t, "both workers to run partitions", func() bool { return old.running() == 2 })
	g.goesOn("by both workers")
	recorder.Kill()
	recorder = run("new")
	old.Kill()
	old = run("old")
	g.goesOn("after a kill of each")
	old.stop()
	wait.Until(t, "the recording worker to have all", func() bool { return recorder.running() == 4 })
	g.goesOn("by the recording worker alone")
	g.checkGreetings()

	greeted := map[string]int{}
	for _, r := range g.visits.sent {
		greeted[string(r.Key)]++
	}
	var h *visitHistory
	c.read(t, g.topic("recorded-calls")).Until(t, "the last visit of each name among the recorded calls", func(pages []*kgo.Record) bool {
		h = readVisits(t, pages)
		return fmt.Sprint(h.visits) == fmt.Sprint(greeted)
	})
	if len(h.gaps) < 2 || len(h.wrong) > 0 {
		t.Errorf("the gaps are behind the transactions %v, and %v", h.gaps, h.wrong)
	}
}

// visitHistory is what the recorded calls say of the visits.
type visitHistory struct {
	visits map[string]int // by name, after its last call
	gaps   []string       // the transactions that they end with
	wrong  []string
}

func readVisits(t *testing.T, records []*kgo.Record) *visitHistory {
	h := &visitHistory{visits: map[string]int{}}
	last, gaps, gapsSeen := map[int32]*recording.Page{}, map[int32]int{}, map[string]int{}
	for _, r := range records {
		page, err := recording.ParsePage(r.Value)
		if err != nil {
			t.Fatal(err)
		}
		if before := last[r.Partition]; before != nil && !page.Follows(before) {
			gaps[r.Partition]++
			h.gaps = append(h.gaps, page.Before.Transaction)
			if strings.HasPrefix(page.Before.Transaction, "new/") {
				h.wrong = append(h.wrong, "a gap that the old worker has not made")
			}
		}
		gaps[r.Partition] = max(gaps[r.Partition], 1) // nothing is known of the time before the first page
		last[r.Partition] = page
		entries, err := page.Entries()
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			call, _ := e.Call()
			name, before := call.Target.ID, 0
			if call.States[0].Present {
				text, _ := values.Decode(call.States[0].Type, call.States[0].Value)
				before, _ = strconv.Atoi(text)
			}
			if before < h.visits[name] || before > h.visits[name] && gapsSeen[name] == gaps[r.Partition] {
				h.wrong = append(h.wrong, fmt.Sprintf("%s goes from visit %d to %d without a gap", name, h.visits[name], before))
			}
			h.visits[name], gapsSeen[name] = before+len(call.Inputs), gaps[r.Partition]
		}
	}
	return h
}

// command runs an admin command against the worker, and gives all that it prints with its exit code.
func (w *worker) command(args ...string) (text string, code int) {
	w.app.t.Helper()
	return w.app.command(append(args, "--admin", w.address())...)
}

func (a *app) command(args ...string) (text string, code int) {
	a.t.Helper()
	cmd := exec.CommandContext(a.t.Context(), a.program, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		a.t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// TestRecordingGivesWay takes the right to the topic of recorded calls from one application, and deletes that of another.
func TestRecordingGivesWay(t *testing.T) {
	t.Parallel()
	c := sharedBroker(t, kafka44, withRights)
	for name, trouble := range map[string]func(t *testing.T, topic string){
		"TOPIC_AUTHORIZATION_FAILED": func(t *testing.T, topic string) { c.deny(t, topic, kadm.OpWrite) },
		"UNKNOWN_TOPIC": func(t *testing.T, topic string) {
			if _, err := c.admin.DeleteTopic(t.Context(), topic); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newRecordedGreeter(t, c)
			g.records(true)
			w := g.startReady()
			wait.Until(t, "recorded calls", func() bool { return w.metric("statefun_recording_calls_total") > 0 })
			trouble(t, g.topic("recorded-calls"))
			wait.Until(t, "recording to pause", func() bool { return w.metric("statefun_recording_paused") == 1 })
			g.goesOn("while nothing is recorded")
			g.checkGreetings()
			if text, _ := w.command("status"); !strings.Contains(text, "records no calls") || !strings.Contains(text, name) {
				t.Errorf("operators are told:\n%s", text)
			}
			w.stop()
		})
	}
}
