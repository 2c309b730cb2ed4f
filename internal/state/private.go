package state

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	ownerOnly fs.FileMode = 0o700
	groupRead fs.FileMode = 0o050
	otherRead fs.FileMode = 0o005
	execute   fs.FileMode = 0o111
)

// privateFS is the disk, where the state is for the user of the worker only: it has the data of customers. A folder that is there has been
// shared by somebody, and what is new in it gets the same readers: a backup user who reads the old files needs the new ones, too.
type privateFS struct {
	vfs.FS
	folders fs.FileMode // permissions of new ones
}

// private gives the disk for a state folder.
func private(dir string) privateFS {
	f := privateFS{FS: vfs.Default, folders: ownerOnly}
	if about, err := os.Stat(filepath.Join(dir, dbFolder)); err == nil {
		f.folders |= about.Mode() & (groupRead | otherRead)
	} else if about, err := os.Stat(dir); err == nil { // Kubernetes lets all users read a new volume, and means the group
		f.folders |= about.Mode() & groupRead
	}
	return f
}

// readByAll reports whether every user of the machine can read the state.
func readByAll(dir string) bool {
	about, err := os.Stat(dir)
	db, errDB := os.Stat(filepath.Join(dir, dbFolder))
	return runtime.GOOS != "windows" && err == nil && errDB == nil && about.Mode()&otherRead&execute != 0 && db.Mode()&otherRead == otherRead
}

// touch makes an empty file if there is none.
func (f privateFS) touch(name string) error {
	file, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, f.folders&^execute)
	if err != nil {
		return err
	}
	return file.Close()
}

// Create is vfs.FS's. It replaces a file, and does not write into it: another name may belong to that, too.
func (f privateFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	for {
		err := f.touch(name)
		if err == nil {
			return f.OpenReadWrite(name, category)
		}
		if !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
}

// MkdirAll is vfs.FS's. The folders above are no part of the state.
func (f privateFS) MkdirAll(dir string, above fs.FileMode) error {
	if err := f.FS.MkdirAll(filepath.Dir(dir), above); err != nil {
		return err
	}
	return f.FS.MkdirAll(dir, f.folders)
}

// Lock is vfs.FS's.
func (f privateFS) Lock(name string) (io.Closer, error) {
	if err := f.touch(name); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return f.FS.Lock(name)
}

// Stat is vfs.FS's. To count the bytes that it frees, Pebble asks for its old manifests and options
// without their folder. Files in the working directory have nothing to do with them. Looking there
// would also keep Go from using the result of a test in another clone.
func (f privateFS) Stat(name string) (vfs.FileInfo, error) {
	if withoutFolder.MatchString(name) {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
	}
	return f.FS.Stat(name)
}

var withoutFolder = regexp.MustCompile(`^(MANIFEST|OPTIONS)-\d{6,}$`)

// Unwrap is vfs.FS's.
func (f privateFS) Unwrap() vfs.FS { return f.FS }
