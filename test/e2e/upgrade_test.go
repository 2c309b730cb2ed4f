package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// previousProgram is the program of the previous release.
func previousProgram(t *testing.T) string {
	t.Helper()
	process.NeedHistory(t)
	program, err := process.BuildReleased(t.Context(), filepath.Join("..", ".."), process.Previous)
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// previousSDK is a folder with the Python package of the previous release.
func previousSDK(t *testing.T) string {
	t.Helper()
	return process.Unpack(t, "../..", process.Previous+":python/src")
}

// buildWithSDK builds a Go program of testdata with the SDK of a tree.
func buildWithSDK(t *testing.T, tree, name string) (program string) {
	t.Helper()
	source, err := filepath.Abs(filepath.Join("testdata", name, "main.go"))
	if err != nil {
		t.Fatal(err)
	}
	program = filepath.Join(t.TempDir(), name)
	build := exec.CommandContext(t.Context(), "go", "-C", tree, "build", "-trimpath", "-o", program, source)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", build, err, out)
	}
	return program
}

// withPreviousProgram runs a test with the program of the previous release, on the embedded broker
// and on the newest Kafka.
func withPreviousProgram(t *testing.T, test func(t *testing.T, c *cluster, released string)) {
	t.Helper()
	for _, kind := range []string{embedded, kafka44} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			test(t, needBroker(t, kind), previousProgram(t))
		})
	}
}

// TestUpgrade lets the previous release and this version take over from each other under load: after a
// kill -9 on one state folder, after a kill -9 of each in a mixed group, in a rollback, and in a rolling
// upgrade. The function counts, so a gap or a double shows in its greetings. The topic has more
// partitions than the application, so that records go through the mailbox.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	withPreviousProgram(t, upgrade)
}

func upgrade(t *testing.T, c *cluster, released string) {
	g := newUpgradeGroup(t, c)
	current := g.program

	old := g.join(released, 0)
	g.more("by the release")
	old.Kill()
	upgraded := g.join(current, 0)
	g.more("by this version on the folder of the release")

	old = g.join(released, 1)
	g.share(upgraded, old)
	old.Kill()
	g.takeAll(upgraded, "this version")
	old = g.join(released, 1)
	g.share(upgraded, old)
	quiet := upgraded.pauseOne(t)
	upgraded.Kill()
	g.takeAll(old, "the release")

	back := g.join(released, 0)
	g.share(back, old)

	back.stop()
	upgraded = g.join(current, 0)
	g.share(upgraded, old)
	old.stop()
	last := g.join(current, 1)
	g.share(upgraded, last)
	upgraded.stop()
	g.takeAll(last, "the last worker")

	if status, address := last.ask(t, "GET", quiet); status != http.StatusOK || !strings.Contains(address, `"status":"paused"`) {
		t.Errorf("an address that was paused before the release had it: status %d, %s", status, address)
	}
	g.stopVisits()
	checkGreetings(t, g.greetings, g.visits.sent, func(name string, n int) string { return fmt.Sprintf("Hello %s, visit %d", name, n) })
	t.Logf("%d visits greeted", len(g.visits.sent))
	last.stop()
}

const upgradePartitions = 3

// upgradeGroup is the greeter under a steady load, with places for two workers.
type upgradeGroup struct {
	*app
	folders    string
	greetings  *reader.Reader
	visits     *visitor
	stopVisits func()
}

func newUpgradeGroup(t *testing.T, c *cluster) *upgradeGroup {
	g := &upgradeGroup{app: newApp(t, c), folders: t.TempDir()}
	c.createTopic(t, g.topic("names"), upgradePartitions+1)
	c.createTopic(t, g.topic("greetings"), 2)
	g.setModule(
		fmt.Sprintf("kind: statefun-kafka.v1/application\nspec: {partitions: %d}\n---\n", upgradePartitions),
		endpoint("greeter.fns/*", serve(t, greeter(t, g.topic("greetings"))).url()),
		ingress("greeter.io/names", ingressTopic{"names", "greeter.types/visit", []string{"greeter.fns/person"}}),
		egress("greeter.io/greetings"))
	g.greetings, g.visits = c.read(t, g.topic("greetings")), &visitor{t: t, cluster: c, topic: g.topic("names")}
	g.stopVisits = g.visits.often(upgradePartitions + 1)
	t.Cleanup(g.stopVisits)
	return g
}

// join starts a program with the name and the state folder of a place.
func (g *upgradeGroup) join(program string, place int) *worker {
	g.program, g.worker = program, fmt.Sprint("worker-", place)
	g.folder = filepath.Join(g.folders, g.worker)
	return g.startReady()
}

// more waits until the workers that run now have greeted.
func (g *upgradeGroup) more(what string) {
	g.t.Helper()
	before, _ := g.greetings.All()
	wait.Until(g.t, "greetings "+what, func() bool { all, _ := g.greetings.All(); return len(all) >= len(before)+300 })
}

// share waits until two workers run partitions, have records for each other, and have greeted.
func (g *upgradeGroup) share(one, other *worker) {
	g.t.Helper()
	wait.Until(g.t, "both workers to run partitions", func() bool { return one.running() > 0 && other.running() > 0 })
	crossings := func() float64 {
		return one.metric("statefun_worker_crossings_total") + other.metric("statefun_worker_crossings_total")
	}
	before := crossings()
	wait.Until(g.t, "records to go through the mailbox", func() bool { return crossings() > before })
	g.more("by both workers")
}

// takeAll waits until a worker runs all partitions, and has greeted.
func (g *upgradeGroup) takeAll(w *worker, who string) {
	g.t.Helper()
	wait.Until(g.t, who+" to take over", func() bool { return w.running() == upgradePartitions })
	g.more("by " + who + " alone")
}

// pauseOne pauses an address through the admin API, which works as soon as one worker has it, and returns its path there. It has
// to be of a partition that a worker with the API owns.
func (w *worker) pauseOne(t *testing.T) (path string) {
	t.Helper()
	wait.Until(t, "an address to be paused", func() bool {
		for i := range 20 {
			path = fmt.Sprintf("/api/v1/addresses/greeter.fns/person/quiet-%d", i)
			if status, _ := w.ask(t, "POST", path+"/pause"); status == http.StatusOK {
				return true
			}
		}
		return false
	})
	return path
}

// ask sends a request to the worker's admin address.
func (w *worker) ask(t *testing.T, method, path string) (status int, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(wait.Context(t), method, "http://"+w.address()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(process.Authorize(r))
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(text)
}
