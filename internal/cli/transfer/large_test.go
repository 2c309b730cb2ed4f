//go:build !race

package transfer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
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
