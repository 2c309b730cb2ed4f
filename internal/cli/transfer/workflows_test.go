package transfer_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func exported(function, id, state, typename, value string) string {
	return fmt.Sprintf(`{"function":%q,"id":%q,"state":%q,"type":%q,"value":%s}`+"\n", function, id, state, typename, value)
}

// runsOfAnExport has 30 runs that wait for their cards, one that waits for a signal, two that have ended, and a state of a plain function.
func runsOfAnExport() (lines string) {
	for i := range 30 {
		lines += exported("t/f", fmt.Sprint("o", i), "journal", workflow.JournalType, `{"format":1,"run":"ab"}`)
		lines += exported("t/f", fmt.Sprint("o", i), "status", workflow.StatusType,
			fmt.Sprintf(`{"version":"order","since":"2026-01-01T10:00:%02dZ","waits":["timeout #%d","call t/card/c%d Charge"]}`, 40-i, i+2, i))
	}
	return lines + exported("t/f", "a b", "status", workflow.StatusType, `{"version":"order_1","waits":["receive \u001b[2J"]}`) +
		exported("t/f", "e1", "ended", workflow.EndedType, `{"state":"done","at":2000}`) +
		exported("t/f", "e2", "ended", workflow.EndedType, `{"state":"done","at":1000}`) +
		exported("t/card", "c1", "status", "t/Status", `{"waits":["nothing"]}`)
}

func TestRunsAreGroupedByWhatTheyWaitFor(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		lines := clitest.WithInput(runsOfAnExport())
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"workflows", "-"}, lines)
		clitest.HasInOrder(t, out, "WAITS FOR\n", "t/f", "running", "order", " 30 ", "t/f/o29", "call t/card Charge, timeout\n",
			"order_1", "'t/f/a b'", `"receive \x1b[2J"`, "done", " 2 ", "t/f/e2\n")
		if strings.Count(out, "\n") != 4 {
			t.Errorf("want three groups:\n%s", out)
		}
		out, _ = clitest.Run(t, clitest.ExitOK, []string{"workflows", "-", "--limit", "1", "--output", "json"}, lines)
		if got, want := fmt.Sprint(clitest.Document(t, out)), "map[groups:[map[example:o29 function:t/f oldest:2026-01-01T10:00:11Z runs:30 state:running version:order "+
			"waits:[call t/card Charge timeout]]] otherRuns:3 states:64 unreadable:0]"; got != want {
			t.Errorf("the document is\n%s, want\n%s", got, want)
		}
		out, _ = clitest.Run(t, clitest.ExitOK, []string{"workflows", "-", "--function", "t/card"}, lines)
		clitest.Has(t, out, "no run of a workflow in 1 state")

		expired := strings.Replace(exported("t/f", "x", "ended", workflow.EndedType, `{"state":"done"}`), `"value"`, `"expires":1000,"value"`, 1)
		out, _ = clitest.Run(t, clitest.ExitOK, []string{"workflows", "-"}, clitest.WithInput(expired))
		clitest.Has(t, out, "no run of a workflow")

		newer := exported("t/f", "n", "journal", workflow.JournalType, `{"format":6}`)
		out, _ = clitest.Run(t, clitest.ExitFailure, []string{"workflows", "-", "--limit", "1"}, clitest.WithInput(runsOfAnExport()+newer))
		clitest.Has(t, out, "Not shown: 3 runs", "t/f/n: the journal has format 6")
		out, said := clitest.Run(t, clitest.ExitFailure, []string{"workflows", "-"}, clitest.WithInput(runsOfAnExport()+`{"function":`))
		if clitest.Has(t, said, "line 65"); out != "" {
			t.Errorf("of a file that breaks off, it prints %s", out)
		}
		for _, args := range [][]string{{}, {"module.yaml"}, {"cancle", "t/f/a"}, {"-", "--module", "module.yaml"}, {"missing.jsonl"}} {
			clitest.Run(t, clitest.ExitUsage, append([]string{"workflows"}, args...))
		}
	})
}

func TestRunsAreReadFromTheChangelog(t *testing.T) {
	virtual.Test(t, testRunsAreReadFromTheChangelog)
}

func testRunsAreReadFromTheChangelog(t *testing.T) {
	module, folder := newFlock(t).module(4), t.TempDir()
	lines, parquet := filepath.Join(folder, "states.jsonl"), filepath.Join(folder, "states.parquet")
	if err := os.WriteFile(lines, []byte(runsOfAnExport()), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{{"import", lines}, {"export", parquet}} {
		out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", step[0], "--module", module, step[1]})
		clitest.HasInOrder(t, out, "the file has running workflows, but not their timers", "t/f: 30 runs, such as t/f/o")
	}
	want, _ := clitest.Run(t, clitest.ExitOK, []string{"workflows", lines})
	for _, source := range [][]string{{"--module", module}, {parquet}} {
		if got, _ := clitest.Run(t, clitest.ExitOK, append([]string{"workflows"}, source...)); got != want {
			t.Errorf("%v gives\n%s, and the file of lines\n%s", source, got, want)
		}
	}
}
