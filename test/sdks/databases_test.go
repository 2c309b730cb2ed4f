package sdks

import (
	"fmt"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
)

func TestPythonsOnceNeitherLosesNorDoublesARow(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	t.Parallel()
	port := fmt.Sprint("DATABASE_PORT=", debian.RunPostgres(t).Port)
	cmd := withLibraries(t, port, "-m", "pytest", "-q", "-p", "no:cacheprovider", "databases")
	cmd.Env = append(cmd.Env, releasedSDK(t))
	outputOf(t, cmd)
}
