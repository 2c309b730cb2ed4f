package programs

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// TestRandomWorkflowsAlternateWithAReleasedPackage runs 10 seeds, or as many as STATEFUN_TEST_SEEDS says.
func TestRandomWorkflowsAlternateWithAReleasedPackage(t *testing.T) {
	for _, release := range process.ReleasesSince(process.FifthRelease) {
		t.Run(release, func(t *testing.T) {
			folder := filesOf(t, release).only(func(name, _ string) bool { return strings.HasPrefix(name, "python/") }).write(t)
			python := pythonToday(t, filepath.Join(folder, "python", "src"), filepath.Join(folder, "python", "tests"))
			must(t, sdks.Pytest(t.Context(), python, "python", t.TempDir(), "random_runs.py"))
		})
	}
}
