package e2e

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// A worker that ignored the document would let no timeout fire.
func TestAReleaseRefusesAModuleWithTimeouts(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, needBroker(t, embedded), needRelease(t, process.SeventhRelease))
	l.setModule(append(l.documents, "kind: statefun-kafka.v1/timers\nspec: {function: library/shelf, timesOut: [library/search]}\n")...)
	w := l.with(l.released, "").start()
	w.awaitLine(t, "statefun-kafka.v1/timers")
	if code := w.exit(t); code != 2 {
		t.Fatalf("the release ended with %d, want 2", code)
	}
}
