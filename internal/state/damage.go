package state

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// ErrDamaged is returned by Open for a store whose files are damaged. See SetDamagedAside.
var ErrDamaged = errors.New("its store is damaged")

const damagedFolder = "damaged"

// isDamage tells damaged files from a disk that is full, forbidden or away, where a restore would not help.
func isDamage(err error) bool {
	return pebble.IsCorruptionError(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, errMalformed) || strings.Contains(err.Error(), "object size mismatch") // Pebble does not mark a cut table
}

// damageMark is the file that tells the next process of a damaged block, which opening does not read.
// The file lies inside the store, so that one rename takes both away.
func (f *folder) damageMark() string { return f.fs.PathJoin(f.dir, dbFolder, "DAMAGED") }

func (f *folder) markDamaged(cause error) error {
	if err := f.writeFile(f.damageMark(), []byte(cause.Error()+"\n")); err != nil {
		return fmt.Errorf("note the damage for the next start: %w", err)
	}
	return f.sync(f.path(dbFolder))
}

// SetDamagedAside moves the store of a folder that is not open out of the way, and returns where it is
// now. The worker keeps its identity. A second store is refused while the first one is there, or a
// failing disk would be filled with them.
func SetDamagedAside(o Options) (dir string, err error) {
	if err := o.setDefaults(); err != nil {
		return "", err
	}
	f, err := readFolder(o)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, f.lock.Close()) }()
	dir = f.path(damagedFolder)
	if f.has(dir) {
		return "", fmt.Errorf("this is the second damage, so the disk may be failing: "+
			"replace the disk, or remove the folder %s to have the state restored once more", dir)
	}
	if err := f.fs.Rename(f.path(dbFolder), dir); err != nil {
		return "", fmt.Errorf("set the damaged store aside: %w", err)
	}
	return dir, f.sync(f.dir)
}

// MakeRoomForRestore deletes the files that SetDamagedAside has moved, if a store of their size
// would not fit beside them. The caller must have proven the changelog whole. The empty folder stays,
// so that a second damage is still refused.
func MakeRoomForRestore(o Options) (deleted bool, err error) {
	if err := o.setDefaults(); err != nil {
		return false, err
	}
	dir := o.FS.PathJoin(o.Dir, damagedFolder)
	names, err := o.FS.List(dir)
	if err != nil {
		return false, err
	}
	var size uint64
	for _, name := range names {
		info, err := o.FS.Stat(o.FS.PathJoin(dir, name))
		if err != nil {
			return false, err
		}
		size += uint64(info.Size())
	}
	needed := size + size/2 // a compaction writes its tables before it deletes the old ones
	if disk, err := o.FS.GetDiskUsage(dir); err != nil || disk.AvailBytes >= needed {
		return false, err
	}
	for _, name := range names {
		if err := o.FS.RemoveAll(o.FS.PathJoin(dir, name)); err != nil {
			return false, err
		}
	}
	return true, nil
}

// closesDamaged reports whether a store that has failed can still be closed. A program that embeds the
// worker needs that to run it again. After a damaged block Pebble goes on, unless a write waits for a
// compaction that can never succeed.
func (s *Store) closesDamaged(failure error) bool {
	if !pebble.IsCorruptionError(failure) || s.stuck.Load() {
		return false
	}
	select {
	case <-s.writerDone:
		return true
	case <-time.After(time.Second):
		return false
	}
}
