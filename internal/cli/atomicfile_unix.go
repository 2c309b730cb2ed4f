//go:build unix

package cli

import (
	"io/fs"
	"os"
	"syscall"
)

// lockFile locks a temporary file while it is written. The system releases the lock however the process ends. lockFile reports false if
// another command has removed the file meanwhile. On a file system without locks, removeUnlocked removes nothing.
func lockFile(f *os.File) bool {
	_ = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	opened, err := f.Stat()
	if err != nil {
		return true // the next write reports the error
	}
	named, err := os.Lstat(f.Name())
	return err == nil && os.SameFile(opened, named)
}

// removeUnlocked removes a file unless a process still writes it.
func removeUnlocked(name string) {
	f, err := os.OpenFile(name, os.O_RDWR|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return
	}
	defer f.Close()
	if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
		_ = os.Remove(name) // a leftover that stays does no harm
	}
}

// copyPermissions gives f the permissions and the group of the file that it replaces. If the group cannot be set, it gets no permissions.
func copyPermissions(f *os.File, replaced fs.FileInfo) error {
	mode := replaced.Mode().Perm()
	old, ok := replaced.Sys().(*syscall.Stat_t)
	if now, err := f.Stat(); ok && err == nil && now.Sys().(*syscall.Stat_t).Gid != old.Gid && f.Chown(-1, int(old.Gid)) != nil {
		mode &^= 0o070
	}
	err := f.Chmod(mode)
	if now, statErr := f.Stat(); statErr == nil && now.Mode().Perm()&^replaced.Mode().Perm() == 0 {
		return nil // some mounts give all files the same permissions and refuse chmod
	}
	return err
}

// rename renames the file before it closes it, so that removeUnlocked never finds the temporary file unlocked.
func rename(f *os.File, name string) error {
	if err := os.Rename(f.Name(), name); err != nil {
		return err
	}
	return f.Close()
}
