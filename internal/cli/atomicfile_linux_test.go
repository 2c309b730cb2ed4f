package cli

import (
	"os"
	"testing"
)

// Mounts of other systems, such as Azure Files, give all files the same permissions, and refuse to change them. So does /proc.
func TestAFileIsReplacedWhereNobodyMayChangePermissions(t *testing.T) {
	t.Parallel()
	f, err := os.OpenFile("/proc/self/comm", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	earlier, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if f.Chmod(earlier.Mode()) == nil {
		t.Fatal("/proc lets permissions be changed")
	}
	if err := copyPermissions(f, earlier); err != nil {
		t.Error(err)
	}
}
