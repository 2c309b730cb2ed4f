//go:build !unix

package cli

import (
	"io/fs"
	"os"
)

// lockFile does nothing, because Windows does not remove a file that a process has open.
func lockFile(*os.File) bool { return true }

// removeUnlocked removes a file unless a process still writes it.
func removeUnlocked(name string) { _ = os.Remove(name) } // a leftover that stays does no harm

// copyPermissions does nothing, because a file inherits the permissions of its folder.
func copyPermissions(*os.File, fs.FileInfo) error { return nil }

// rename closes the file first, because Windows does not rename an open file.
func rename(f *os.File, name string) error {
	if err := f.Close(); err != nil {
		return err
	}
	return os.Rename(f.Name(), name)
}
