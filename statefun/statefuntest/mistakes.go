package statefuntest

import (
	"fmt"
	"os"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/internal/declared"
)

// showMistakesOf gives the warnings of a handler to the test.
func (h *Harness) showMistakesOf(handler *statefun.Handler) {
	h.repeatOnFailure(declared.Taken())
	statefun.WarnTo(handler, h.showMistake)
}

// showMistake shows a warning of the SDK. Without the log of a test, it uses standard error.
func (h *Harness) showMistake(text string) {
	if t, logs := h.t.(interface{ Logf(string, ...any) }); logs {
		t.Logf("statefuntest: warning: %s", text)
		return
	}
	fmt.Fprintln(os.Stderr, "statefuntest: warning:", text)
}

// repeating has the names of the running tests that repeat warnings. A test may make many harnesses.
var repeating sync.Map

// repeatOnFailure shows earlier warnings if the test fails. Only the first harness of a process gets
// those about the types of messages, and go test hides its log if that test passes.
func (h *Harness) repeatOnFailure(warnings []string) {
	t, is := h.t.(interface {
		Name() string
		Failed() bool
		Cleanup(f func())
	})
	if !is || len(warnings) == 0 {
		return
	}
	if _, repeats := repeating.LoadOrStore(t.Name(), true); repeats {
		return
	}
	t.Cleanup(func() {
		repeating.Delete(t.Name())
		if t.Failed() {
			for _, text := range warnings {
				h.showMistake(text)
			}
		}
	})
}
