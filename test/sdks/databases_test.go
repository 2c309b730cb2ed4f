package sdks

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

func TestPythonsOnceNeitherLosesNorDoublesARow(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	t.Parallel()
	port := fmt.Sprint("DATABASE_PORT=", debian.RunPostgres(t).Port)
	var released []string
	for _, release := range process.ReleasesSince(process.EighthRelease) {
		released = append(released, filepath.Join(process.Unpack(t, "../..", release, "python/src"), "python", "src"))
	}
	cmd := withLibraries(t, port, "-m", "pytest", "-q", "-p", "no:cacheprovider", "databases")
	cmd.Env = append(cmd.Env, "RELEASED_SDKS="+strings.Join(released, string(filepath.ListSeparator)))
	outputOf(t, cmd)
}
