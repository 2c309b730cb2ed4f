package main

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The work of PostgreSQL is done by such children.
func TestAChildWithASessionOfItsOwnCounts(t *testing.T) {
	m, err := startMeasured(exec.Command("sh", "-c", `setsid sh -c "while kill -0 $$; do :; done" & wait`), filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer m.stop()
	wait.Until(t, "the child's processor time to count", func() bool {
		used, err := m.usage()
		return err == nil && used.CPU > 100*time.Millisecond
	})
}
