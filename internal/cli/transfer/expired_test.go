package transfer_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// Whether a state is gone whose time is over depends on what its function declares now, which only the function knows. An export that
// left it out would lose live states of functions that no longer expire them.
func TestAnExportHasStatesWhoseTimeIsOver(t *testing.T) {
	virtual.Test(t, testAnExportHasStatesWhoseTimeIsOver)
}

func testAnExportHasStatesWhoseTimeIsOver(t *testing.T) {
	clitest.SkipTo2027()
	module := clitest.WriteModule(t, strings.Replace(rescaledModule, "%d", "2", 1), clitest.StartBroker(t, broker.Topic{Name: "in", Partitions: 2}))
	lines := `{"function":"t/f","id":"ada","state":"n","type":"io.statefun.types/int","value":7,"bytes":"DQcAAAA=","expires":"2020-01-31T12:00:00.000Z"}
{"function":"t/f","id":"bob","state":"n","type":"io.statefun.types/int","value":7,"bytes":"DQcAAAA="}
`
	from, to := filepath.Join(t.TempDir(), "from.jsonl"), filepath.Join(t.TempDir(), "to.jsonl")
	if err := os.WriteFile(from, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", module, from})
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module, to})
	clitest.Has(t, out, "2 states exported", "1 of them has an expiry time that is over")
	written, err := os.ReadFile(to)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(lines) {
		if !strings.Contains(string(written), line) {
			t.Errorf("%s\nis not in\n%s", line, written)
		}
	}
}
