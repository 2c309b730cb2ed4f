package state

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// keptPrefix begins the names of the copies that SetAside makes. They lie inside the state folder, which may be the root of a volume.
const keptPrefix = "kept-"

// keptCopy is the last copy that this process has made.
type keptCopy struct {
	dir       string
	positions map[int32]Position
}

// SetAside removes the partitions that still stand at the given positions, after it has made a copy of the whole store. It returns the copy's
// folder, which is a state folder of its own and which nothing ever deletes. The name is empty if there was nothing to remove.
//
// The copy shares the store's files where the disk has hard links, so it is quick, and takes space only as the store moves on.
func (s *Store) SetAside(partitions map[int32]Position) (dir string, err error) {
	if err := s.enter(); err != nil {
		return "", err
	}
	defer s.leave()
	s.applyMu.Lock()
	defer s.applyMu.Unlock()
	for _, p := range slices.Sorted(maps.Keys(partitions)) {
		at, known := s.position(p)
		if !known || at != partitions[p] {
			continue
		}
		if kept, has := s.kept.positions[p]; !has || kept != at || !s.folder.has(s.kept.dir) {
			if err := s.keepCopy(); err != nil {
				return "", fmt.Errorf("keep a copy of the state folder %s: %w", s.dir, err)
			}
		}
		if err := s.wipe(p); err != nil {
			return "", err
		}
		dir = s.kept.dir
	}
	return dir, nil
}

// keepCopy writes the identity last, so that a copy which a crash has cut short cannot be opened.
func (s *Store) keepCopy() error {
	if err := s.flush(); err != nil { // without a write-ahead log, a checkpoint lacks what is in memory
		return err
	}
	kept := &folder{fs: s.folder.fs, identity: s.folder.identity}
	for n := 1; kept.dir == "" || s.folder.has(kept.dir); n++ {
		kept.dir = s.folder.path(keptPrefix + strconv.Itoa(n))
	}
	if err := kept.make(); err != nil {
		return err
	}
	err := dbOf(s).Checkpoint(kept.path(dbFolder))
	if err == nil {
		err = kept.writeIdentity()
	}
	if err != nil {
		return errors.Join(err, kept.fs.RemoveAll(kept.dir))
	}
	s.kept = keptCopy{kept.dir, s.Positions()}
	return nil
}

// copiesAside returns a remark that names the copies which take space beside the store, or "".
func (f *folder) copiesAside() string {
	names, _ := f.fs.List(f.dir) // the remark only adds to another error
	slices.Sort(names)
	var copies []string
	for _, name := range names {
		if name != damagedFolder && !strings.HasPrefix(name, keptPrefix) {
			continue
		}
		if files, _ := f.fs.List(f.path(name)); len(files) > 0 {
			copies = append(copies, f.path(name))
		}
	}
	if len(copies) == 0 {
		return ""
	}
	return " (state that was set aside takes space in " + strings.Join(copies, " and ") + ": move it to another disk)"
}

func (f *folder) has(path string) bool {
	_, err := f.fs.Stat(path)
	return err == nil
}

// readFolder locks an existing folder and checks whose it is, for Options.ReadOnly.
func readFolder(o Options) (f *folder, err error) {
	f = &folder{fs: o.FS, dir: o.Dir}
	if f.identity, _, err = f.owner(o); err != nil {
		return nil, err
	}
	if !f.has(f.path(dbFolder)) {
		return nil, fmt.Errorf("%s is no state folder, which has %s and %s in it: %w", f.dir, identityFile, dbFolder, fs.ErrNotExist)
	}
	return f, f.takeLock()
}
