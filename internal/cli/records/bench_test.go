package records

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
)

func TestAReportWithoutLatencySaysWhatIsMissing(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	r := benchmark.Report{Missing: "the latency was not measured"}
	if err := printReport(&cli.Program{Out: &out}, &r); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); !strings.Contains(text, "throughput") || !strings.Contains(text, "missing     the latency was not measured") {
		t.Errorf("the report is:\n%s", text)
	}
}
