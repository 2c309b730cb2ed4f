package e2e

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// needRelease is the program of a released commit.
func needRelease(t *testing.T, commit string) string {
	t.Helper()
	process.NeedHistory(t)
	program, err := process.BuildReleased(t.Context(), filepath.Join("..", ".."), commit)
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// sdkOf is a folder with the Python package of a released commit.
func sdkOf(t *testing.T, commit string) string {
	t.Helper()
	return process.Unpack(t, "../..", commit+":python/src")
}

// onEachRelease runs a test with the program of each release from one on, on the embedded broker and on the newest Kafka. The subtests are named
// BROKER/COMMIT, so that -run can choose releases. The others are not built.
func onEachRelease(t *testing.T, since string, test func(t *testing.T, c *cluster, released string)) {
	t.Helper()
	for _, kind := range []string{embedded, kafka44} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := needBroker(t, kind)
			for _, commit := range process.ReleasesSince(since) {
				t.Run(commit, func(t *testing.T) {
					t.Parallel()
					test(t, c, needRelease(t, commit))
				})
			}
		})
	}
}

// TestUpgrade lets each released version and this one take over from each other under load: first by a kill on one state
// folder, then side by side in one group, then back to the released one and forth again. The function counts; a gap or a
// double shows in its greetings. The topic has more partitions than the application, so that records go through the mailbox.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	onEachRelease(t, process.FirstRelease, upgrade)
}

func upgrade(t *testing.T, c *cluster, released string) {
	const topicPartitions = 4
	a := newApp(t, c)
	current, folders := a.program, []string{a.folder, filepath.Join(t.TempDir(), "state")}
	c.createTopic(t, a.topic("names"), topicPartitions)
	c.createTopic(t, a.topic("greetings"), 2)
	a.setModule(
		"kind: statefun-kafka.v1/application\nspec: {partitions: 3}\n---\n",
		endpoint("greeter.fns/*", serve(t, greeter(t, a.topic("greetings"))).url()),
		ingress("greeter.io/names", ingressTopic{"names", "greeter.types/visit", []string{"greeter.fns/person"}}),
		egress("greeter.io/greetings"))
	seen := c.read(t, a.topic("greetings"))
	run := func(program string, number int) *worker {
		a.program, a.folder, a.worker = program, folders[number], fmt.Sprintf("worker-%d", number)
		return a.startReady()
	}
	visits := &visitor{t: t, cluster: c, topic: a.topic("names")}
	stop := visits.often(topicPartitions)
	defer stop()
	// more waits until the workers that run now have greeted.
	more := func(what string) {
		records, _ := seen.All()
		before := len(records)
		wait.Until(t, "greetings "+what, func() bool { records, _ := seen.All(); return len(records) >= before+300 })
	}

	old := run(released, 0)
	more("by the released version")
	old.Kill()

	upgraded := run(current, 0)
	more("by this version on the folder of the released one")
	beside := run(released, 1)
	wait.Until(t, "both versions to run partitions", func() bool { return upgraded.running() > 0 && beside.running() > 0 })
	more("by both versions")
	if crossed := upgraded.metric("statefun_worker_crossings_total") + beside.metric("statefun_worker_crossings_total"); crossed == 0 {
		t.Error("no record went from one version to the other")
	}
	quiet := upgraded.pauseOne(t)
	upgraded.Kill()
	if c.kind == embedded {
		// Unlike Kafka, it ignores the member id when the dead worker is removed from the group. If the next worker of that name is
		// joining just then, it removes that one, and never answers it.
		wait.Until(t, "the released version to take over", func() bool { return beside.running() == 3 })
	}

	back := run(released, 0)
	wait.Until(t, "the released version to run partitions on the folder of this one", func() bool { return back.running() > 0 })
	more("by the released version on the folder of this one")
	back.Kill()
	beside.stop()

	last := run(current, 1)
	if status, address := last.ask(t, "GET", quiet); status != http.StatusOK || !strings.Contains(address, `"status":"paused"`) {
		t.Errorf("an address that was paused before the released version had it: status %d, %s", status, address)
	}
	stop()
	checkGreetings(t, seen, visits.sent, func(name string, n int) string { return fmt.Sprintf("Hello %s, visit %d", name, n) })
	t.Logf("%d visits greeted", len(visits.sent))
	last.stop()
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
	answer, err := http.DefaultClient.Do(r)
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
