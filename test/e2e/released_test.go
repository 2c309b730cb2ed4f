package e2e

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestWhatAReleaseHasStored lets the previous release fill an application, drop a dead letter, and write a backup and an export. This
// version has to know the dead letter as dropped, and to find every state in each file. The release has to read the files of this version
// as well, because people roll back.
func TestWhatAReleaseHasStored(t *testing.T) {
	t.Parallel()
	withPreviousProgram(t, whatAReleaseHasStored)
}

func whatAReleaseHasStored(t *testing.T, c *cluster, released string) {
	a := newApp(t, c)
	current := a.program
	c.createTopic(t, a.topic("names"), 4)
	c.createTopic(t, a.topic("greetings"), 2)
	a.setModule(
		endpoint("greeter.fns/*", serve(t, greeter(t, a.topic("greetings"))).url()),
		ingress("greeter.io/names", ingressTopic{"names", "greeter.types/visit", []string{"greeter.fns/person"}}),
		egress("greeter.io/greetings"))
	greetings := c.read(t, a.topic("greetings"))

	a.program = released
	w := a.startReady()
	sent := visits(a.topic("names"), "")
	c.send(t, append(sent, &kgo.Record{Topic: a.topic("names"), Value: []byte(`{"name":"nobody"}`)})...)
	checkGreetings(t, greetings, sent, greeting)
	wait.Until(t, "the record without a key to be dropped as a dead letter", func() bool {
		status, _ := w.ask(t, http.MethodPost, "/api/v1/dead-letters/0/0/drop")
		return status == http.StatusOK
	})
	w.stop()
	oldBackup, oldExport := filepath.Join(t.TempDir(), "old.backup.gz"), filepath.Join(t.TempDir(), "old.jsonl")
	a.run(0, "backup", oldBackup)
	a.run(0, "state", "export", oldExport)
	want := exported(t, oldExport)
	if len(want) != 5 {
		t.Fatalf("the release has exported %q, want the state of five names", want)
	}

	a.program = current
	w = a.startReady()
	if _, letters := w.ask(t, http.MethodGet, "/api/v1/dead-letters"); !strings.Contains(letters, `"treated"`) {
		t.Errorf("the letter that the release has dropped is open again: %s", letters)
	}
	if status, said := w.ask(t, http.MethodPost, "/api/v1/dead-letters/0/0/drop"); status != http.StatusConflict {
		t.Errorf("the letter that the release has dropped was dropped again: %d %s", status, said)
	}
	w.stop()
	newBackup, newExport := filepath.Join(t.TempDir(), "new.backup.gz"), filepath.Join(t.TempDir(), "new.jsonl")
	a.run(0, "backup", newBackup)
	a.run(0, "state", "export", newExport)

	for name, step := range map[string]struct {
		program string
		fill    []string
	}{
		"backup":      {current, []string{"restore", oldBackup}},
		"export":      {current, []string{"state", "import", oldExport}},
		"back-backup": {released, []string{"restore", newBackup}},
		"back-export": {released, []string{"state", "import", newExport}},
	} {
		t.Run(name, func(t *testing.T) {
			other, file := *a, filepath.Join(t.TempDir(), "states.jsonl")
			other.t, other.id, other.program = t, a.id+"-"+name, step.program
			other.run(0, step.fill[0], step.fill[1:]...)
			other.run(0, "state", "export", file)
			if got := exported(t, file); !slices.Equal(got, want) {
				t.Errorf("got the states\n%s\nwant\n%s", strings.Join(got, ""), strings.Join(want, ""))
			}
		})
	}
}

// exported are the sorted lines of an export, without the first one, which is about the export itself.
func exported(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, `{"export"`) {
			lines[line] = true
		}
	}
	return slices.Sorted(maps.Keys(lines))
}
