package worker

import (
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// crashing keeps crashes out of two methods of Pebble's file system in memory. In version 2.1.7 they take its read lock twice, so they and a
// CrashClone that comes in between wait for each other for ever.
var crashing sync.Mutex

// crashable is the disk of a worker that may crash at any time.
type crashable struct{ *vfs.MemFS }

func (d crashable) Lock(name string) (io.Closer, error) {
	crashing.Lock()
	defer crashing.Unlock()
	return d.MemFS.Lock(name)
}

func (d crashable) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	crashing.Lock()
	defer crashing.Unlock()
	return d.MemFS.ReuseForWrite(from, to, category)
}

func (d crashable) CrashClone(c vfs.CrashCloneCfg) *vfs.MemFS {
	crashing.Lock()
	defer crashing.Unlock()
	return d.MemFS.CrashClone(c)
}

func (d crashable) Unwrap() vfs.FS { return d.MemFS }
