package state

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// heldTables is a file system on which no table can be written until it is released.
type heldTables struct {
	vfs.FS
	released chan struct{}
	written  atomic.Int64
}

// Create is for Pebble.
func (f *heldTables) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		<-f.released
		f.written.Add(1)
	}
	return f.FS.Create(name, category)
}

// A killed worker leaves a folder that needs a compaction. It can take many seconds, and a start must not wait for it.
func TestOpenDoesNotWaitForCompactions(t *testing.T) {
	o := inMemory()
	if err := mustOpen(t, o).Close(); err != nil {
		t.Fatal(err)
	}
	leaveTables(t, o, 10) // more than the four with which a compaction begins

	held := &heldTables{FS: o.FS, released: make(chan struct{})}
	o.FS = held
	s := mustOpen(t, o) // hangs if it waits
	close(held.released)
	wait.Until(t, "the compaction to begin", func() bool { return held.written.Load() > 0 })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// leaveTables adds small tables with the same keys to a folder, as memtables leave them.
func leaveTables(t *testing.T, o Options, n int) {
	t.Helper()
	db, err := pebble.Open(o.FS.PathJoin(o.Dir, dbFolder), &pebble.Options{
		FS: o.FS, FormatMajorVersion: formatMajorVersion, DisableAutomaticCompactions: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	for range n {
		for k := range 100 {
			if err := db.Set(fmt.Appendf(make([]byte, prefixBytes), "s%03d", k), []byte("value"), nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}
