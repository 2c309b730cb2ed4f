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

func TestANoticeWaitsForEachTimerOfAnImportedWindow(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const entry = `{"start":0,"end":1000,"revision":0,"early":true,"value":7}`
		lines := exported("t/f", "a", "recent_windows", "statefun.window/Entries", "["+entry+"]")
		for _, name := range []string{"open_windows", "closed_windows"} {
			lines += fmt.Sprintf(`{"function":"t/f","id":%q,"state":%[1]q,"key":[0,1000],"keyType":"int,int","entryType":"statefun.window/Entry","value":%s}`+"\n", name, entry)
		}
		module := newFlock(t).module(4)
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", module, "-"}, clitest.WithInput(lines))
		clitest.Has(t, out, "open windows, but no timers")
		out, _ = clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module, "--output", "json", filepath.Join(t.TempDir(), "states.jsonl")})
		clitest.Has(t, fmt.Sprint(clitest.Document(t, out)), "waitingInputs:3]")
	})
}
