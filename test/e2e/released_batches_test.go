package e2e

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// A worker that ignored the key would send the records to the addresses of their keys.
func TestAReleaseRefusesAModuleWithBatches(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, needBroker(t, embedded), needRelease(t, process.SeventhRelease))
	const targets = "targets: [library/shelf]\n"
	text := strings.Replace(strings.Join(l.documents, ""), targets, targets+"      forwardHeaders: true\n      batches: [{function: library/shelf}]\n", 1)
	l.setModule(text, "kind: statefun-kafka.v1/requires\nspec: {features: [batches]}\n")
	lists := l.cluster.read(t, l.topic("lists"))
	l.add("a")
	w := l.with(l.released, "").start()
	w.awaitLine(t, "lacks the feature")
	if code := w.exit(t); code != 2 {
		t.Fatalf("the release ended with %d, want 2", code)
	}
	l.startReady()
	lists.AwaitRecords(t, len(libraryShelves))
}
