package state

import (
	"os"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestAStoreTellsHowLongAWriteWaitsForTheDisk(t *testing.T) {
	s := mustOpen(t, inMemory())
	file, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	var during time.Duration
	o := &s.cache.overflow
	o.file.Store(&rowFile{file: file})
	o.dir, o.usage = "state", func(string) (vfs.DiskUsage, error) {
		time.Sleep(time.Millisecond)
		during = s.WritingFor()
		return vfs.DiskUsage{AvailBytes: leastFreeBytes}, nil
	}
	mustApply(t, s, Change{Position: at(1)})
	if after := s.WritingFor(); during < time.Millisecond || after != 0 {
		t.Errorf("it is %v during the write, and %v after it", during, after)
	}
}
