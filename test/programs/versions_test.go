package programs

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

func TestAServerThatKnowsNoVersionsChangesNoResult(t *testing.T) {
	python := pythonToday(t, releasedPackage(t, process.FifthRelease).write(t))
	must(t, sdks.Pytest(t.Context(), python, "python", t.TempDir(), "versions.py"))
}

func TestRunsOfReleasesKeepTheirKeysUnderNumberedVersions(t *testing.T) {
	for _, release := range process.ReleasesSince(process.FourthRelease) {
		t.Run(release, func(t *testing.T) {
			python := pythonToday(t, releasedPackage(t, release).write(t))
			must(t, sdks.Pytest(t.Context(), python, "python", t.TempDir(), "numbered.py"))
		})
	}
}

// TestNumberedRunsGoOnWithARelease gives each call of a run to the package of a release or to
// today's, while the program moves to other versions.
func TestNumberedRunsGoOnWithARelease(t *testing.T) {
	for _, release := range process.ReleasesSince(process.SeventhRelease) {
		t.Run(release, func(t *testing.T) {
			python := pythonToday(t, releasedPackage(t, release).write(t))
			must(t, sdks.Pytest(t.Context(), python, "python", t.TempDir(), "numbered_in_both.py"))
		})
	}
}
