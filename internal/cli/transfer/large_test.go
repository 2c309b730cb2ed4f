//go:build !race

package transfer_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The tests that store large values run on the machine's clock, one at a time. Reading a single batch
// makes a decoder of zstd, whose finalizer would end the process if it was made on a virtual clock.
// Under the race detector they would take minutes, and meet the time-outs of commits.

// largeLines has values that fit only compressed. Between them are values that fit no batch together.
func largeLines() []string {
	lines := []string{stateLine("ada", "large", strings.Repeat("x", 3500<<10))}
	const part = 600 << 10
	text := noise(3 * part)
	for i := range 4 {
		lines = append(lines, stateLine("ada", fmt.Sprint("part", i), text[i*part:][:part]))
	}
	return append(lines, entryLine("ada", "books", "a", strings.Repeat("y", 1200<<10)))
}

func TestValuesThatFitOnlyCompressedAreImported(t *testing.T) {
	for _, mode := range []string{"stopped", "running"} {
		t.Run(mode, importing(mode, func(f *flock, imports func(int, ...string) string) {
			lines := largeLines()
			file := writeLines(f.t, lines...)
			imports(clitest.ExitOK, file, "--dry-run")
			imports(clitest.ExitOK, file)
			f.exports(lines)
		}))
	}
}

func TestValuesThatFitOnlyCompressedAreRestoredAndRescaled(t *testing.T) {
	f, lines := newFlock(t), largeLines()
	f.state(clitest.ExitOK, "import", writeLines(t, lines...))
	f.start(4)()
	path, _ := f.backup(4)
	f.loseCluster()
	if err := f.restoreFile(path, 2); err != nil {
		t.Fatal(err)
	}
	f.command(clitest.ExitOK, "--partitions", "4")
	f.exports(lines)
}

func TestAJournalThatFitsOnlyCompressedIsImported(t *testing.T) {
	const line = `{"function":"t/f","id":"ada","state":"journal","type":"statefun.workflow/Journal","value":{"format":1,"run":"r","pad":%q}}`
	newFlock(t).state(clitest.ExitOK, "import", writeLines(t, fmt.Sprintf(line, strings.Repeat("x", 1500<<10))))
}

func TestAValueThatIsTooLargeForOlderWorkersIsRefusedByName(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		f := newFlock(t)
		defer f.start(4)()
		old := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/application") {
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprint(w, `{"id": "app"}`)
				return
			}
			io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			fmt.Fprint(w, `{"status": 413, "detail": "the body is too large"}`)
		}))
		said := f.state(clitest.ExitFailure, "import", "--admin", old.URL, writeLines(t, largeLines()[0]))
		clitest.Has(t, said, "state large of t/f/ada", "stop the workers to import it")
	})
}
