package transfer_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestANoticeWaitsForEachImportedRun(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		module := newFlock(t).module(4)
		clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", module, "-"}, clitest.WithInput(runsOfAnExport()))
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module, "--output", "json", filepath.Join(t.TempDir(), "states.jsonl")})
		clitest.Has(t, fmt.Sprint(clitest.Document(t, out)), "waitingInputs:30")
	})
}
