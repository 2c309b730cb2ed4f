package programs

import (
	"os"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// TestRetriedRunsHaveTheSameKeysBesideARelease runs 10 seeds, or as many as STATEFUN_TEST_SEEDS says.
func TestRetriedRunsHaveTheSameKeysBesideARelease(t *testing.T) {
	sagas, err := os.ReadFile(absolute(t, root, "python", "tests", "test_workflow_random_retries.py"))
	must(t, err)
	sources := releasedPackage(t, process.EighthRelease) // the last one without format 4
	sources["sagas_today.py"], sources["sagas_released.py"] = string(sagas), asReleased(string(sagas))
	must(t, sdks.Pytest(t.Context(), pythonToday(t, sources.write(t)), "python", t.TempDir(), "retried_in_both.py"))
}
