package cli

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

const (
	// PrivateFile is the mode of files with the data of an application. Only the owner may read them, and the group of a shared folder.
	PrivateFile fs.FileMode = 0o600
	// PublicFile is the mode of other files. The umask restricts it.
	PublicFile fs.FileMode = 0o666
	groupRead  fs.FileMode = 0o040
	othersRead fs.FileMode = 0o004
	// maxCreateAttempts limits how often a temporary file is created that then seems to be removed. Some network file systems do not show a new file at
	// once.
	maxCreateAttempts = 5
)

// An AtomicFile is written under a temporary name, and gets its real name from Commit. Until then, and if the command fails or is killed, an earlier
// file of that name stays unchanged. Each command has its own temporary file, so of two overlapping commands the last to commit wins.
type AtomicFile struct {
	*os.File
	name     string               // the real name; empty after Commit, and for a pipe or device, which is written directly
	replaced fs.FileInfo          // the earlier file of that name, or nil
	sync     func(*os.File) error // tests replace it
}

// CreateAtomicFile creates the temporary file. The caller defers Discard, which does nothing after Commit.
func CreateAtomicFile(name string, mode fs.FileMode) (*AtomicFile, error) {
	if name == "" { // probably an unset variable of the shell
		return nil, errors.New("the name of the file is empty")
	}
	f := &AtomicFile{name: name, sync: (*os.File).Sync}
	info, err := os.Stat(name)
	switch {
	case err != nil: // the file does not exist, or its creation fails with the same error
	case info.IsDir():
		return nil, fmt.Errorf("%s is a folder: give the name of a file", name)
	case !info.Mode().IsRegular():
		f.name = ""
		f.File, err = os.OpenFile(name, os.O_WRONLY, 0)
		return f, err
	default:
		f.replaced = info
		if f.name, err = filepath.EvalSymlinks(name); err != nil {
			return nil, err
		}
	}
	if mode == PrivateFile {
		mode |= sharedGroupMode(filepath.Dir(f.name))
	}
	removeLeftovers(f.name)
	for try := 1; ; try++ {
		f.File, err = os.OpenFile(fmt.Sprintf("%s.%d.part", f.name, rand.Uint32()), os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
		switch {
		case errors.Is(err, fs.ErrExist):
		case err != nil:
			return nil, fmt.Errorf("write %s: %w", name, err)
		case lockFile(f.File), try == maxCreateAttempts:
			return f, nil
		default:
			_ = f.File.Close() // another command has removed the file as a leftover
		}
	}
}

// sharedGroupMode returns the permission of a folder's group to read new files. The setgid bit of a folder, which Kubernetes sets for fsGroup, says
// that its files belong to the group. Nightly backups with a date in their names have no earlier file whose permissions could say so.
func sharedGroupMode(folder string) fs.FileMode {
	info, err := os.Stat(folder)
	if err != nil || info.Mode()&fs.ModeSetgid == 0 {
		return 0
	}
	return info.Mode() & groupRead
}

// removeLeftovers removes the temporary files that killed commands have left for a name.
func removeLeftovers(name string) {
	folder, base := filepath.Split(name)
	left := regexp.MustCompile(`^` + regexp.QuoteMeta(base) + `\.[0-9]+\.part$`)
	entries, _ := os.ReadDir(filepath.Clean(folder)) // in a folder that may be written but not read, the leftovers stay
	for _, e := range entries {
		if left.MatchString(e.Name()) {
			removeUnlocked(filepath.Join(folder, e.Name()))
		}
	}
}

// Commit syncs the file and then renames it, so that after a power loss the name never belongs to a partial file.
func (f *AtomicFile) Commit() error {
	if f.name == "" {
		return f.File.Close()
	}
	if f.replaced != nil { // the user chooses only once who may read the file
		if err := copyPermissions(f.File, f.replaced); err != nil {
			return err
		}
	}
	if err := ignoreUnsupported(f.sync(f.File)); err != nil {
		return err
	}
	if err := rename(f.File, f.name); err != nil {
		return err
	}
	folder := filepath.Dir(f.name)
	f.name = ""
	if runtime.GOOS == "windows" { // Windows cannot sync a folder
		return nil
	}
	dir, err := os.Open(folder)
	if errors.Is(err, fs.ErrPermission) { // the folder may be written but not read
		return nil
	}
	if err != nil {
		return err
	}
	defer dir.Close()
	return ignoreUnsupported(f.sync(dir))
}

// ignoreUnsupported drops the error of a sync that the file system does not support, like some network file systems.
func ignoreUnsupported(err error) error {
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}

// Discard removes a file that is not committed.
func (f *AtomicFile) Discard() {
	_ = f.Close() // the file may be closed already, and its content is not wanted
	if f.name != "" {
		_ = os.Remove(f.Name()) // the next command removes a leftover
	}
}

// WriteAtomically writes a file completely or not at all.
func WriteAtomically(name string, mode fs.FileMode, write func(io.Writer) error) error {
	f, err := CreateAtomicFile(name, mode)
	if err != nil {
		return err
	}
	defer f.Discard()
	if err := write(f); err != nil {
		return err
	}
	return f.Commit()
}

// GzipSuffix ends the name of a compressed file.
const GzipSuffix = ".gz"

// WriteDataFile atomically writes a private file with the data of an application, compressed if its name ends in GzipSuffix. The name - is standard
// output.
func WriteDataFile(p *Program, name string, write func(io.Writer) error) error {
	if name == "-" {
		return write(p.Out)
	}
	f, err := CreateAtomicFile(name, PrivateFile)
	if err != nil {
		return AsUsage(err)
	}
	defer f.Discard()
	if strings.HasSuffix(name, GzipSuffix) {
		z := gzip.NewWriter(f)
		if err := write(z); err != nil {
			return err
		}
		err = z.Close()
	} else {
		err = write(f)
	}
	if err != nil {
		return err
	}
	if f.replaced != nil && f.replaced.Mode()&othersRead != 0 && runtime.GOOS != "windows" {
		fmt.Fprintf(p.Err, "warning: every user of this machine can read %s, as the file that it replaces: run chmod o= %s\n", name, wording.ShellWord(name))
	}
	return f.Commit()
}
