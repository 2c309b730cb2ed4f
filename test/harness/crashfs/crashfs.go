// Package crashfs is Pebble's file system in memory, for tests that let it crash while it is in use.
package crashfs

import (
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS keeps crashes out of Lock and ReuseForWrite. In Pebble 2.1.7 these take the read lock of the file system twice, so they and a
// CrashClone that comes in between wait for each other for ever.
type FS struct {
	*vfs.MemFS
	crashing sync.Mutex
}

// New is vfs.NewCrashableMem.
func New() *FS { return &FS{MemFS: vfs.NewCrashableMem()} }

// CrashClone gives what a crash at this moment leaves.
func (f *FS) CrashClone(c vfs.CrashCloneCfg) *FS {
	f.crashing.Lock()
	defer f.crashing.Unlock()
	return &FS{MemFS: f.MemFS.CrashClone(c)}
}

// Lock is vfs.FS's.
func (f *FS) Lock(name string) (io.Closer, error) {
	f.crashing.Lock()
	defer f.crashing.Unlock()
	return f.MemFS.Lock(name)
}

// ReuseForWrite is vfs.FS's.
func (f *FS) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f.crashing.Lock()
	defer f.crashing.Unlock()
	return f.MemFS.ReuseForWrite(from, to, category)
}

// Unwrap lets Pebble see that the file system is in memory.
func (f *FS) Unwrap() vfs.FS { return f.MemFS }
