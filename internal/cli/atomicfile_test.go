package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// writes gives a write of some text, with something that happens in the midst of it.
func writes(text string, meanwhile func()) func(io.Writer) error {
	return func(to io.Writer) error {
		half := len(text) / 2
		_, err := io.WriteString(to, text[:half])
		if err == nil {
			meanwhile()
			_, err = io.WriteString(to, text[half:])
		}
		return err
	}
}

// only checks that a folder has one file, with that text.
func only(t *testing.T, path, text string) {
	t.Helper()
	entries, _ := os.ReadDir(filepath.Dir(path))
	if got, err := os.ReadFile(path); err != nil || string(got) != text || len(entries) != 1 {
		t.Errorf("the file has %q, %v, want %q; the folder has %v", got, err, text, entries)
	}
}

// A nightly backup that takes longer than a day meets the next one.
func TestCommandsThatOverlapLeaveAWholeFile(t *testing.T) {
	t.Parallel()
	const first, second = "what the first command writes", "and the second"
	for name, end := range map[string]error{"both succeed": nil, "the second one fails": errors.New("no broker")} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "shop.backup")
			if err := os.WriteFile(path, []byte("yesterday's"), 0o600); err != nil {
				t.Fatal(err)
			}
			p := &Program{Err: io.Discard}
			err := WriteDataFile(p, path, writes(first, func() {
				got := WriteDataFile(p, path, func(to io.Writer) error {
					_, err := io.WriteString(to, second)
					return errors.Join(err, end)
				})
				if !errors.Is(got, end) || end == nil && got != nil {
					t.Errorf("the second command: %v", got)
				}
				want := second
				if end != nil {
					want = "yesterday's"
				}
				if got, err := os.ReadFile(path); err != nil || string(got) != want {
					t.Errorf("meanwhile the file has %q, %v, want %q", got, err, want)
				}
			}))
			if err != nil {
				t.Errorf("the first command: %v", err)
			}
			only(t, path, first)
		})
	}
}

func TestAFileIsOnTheDiskBeforeItHasItsName(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "shop.backup")
	f, err := CreateAtomicFile(path, PrivateFile)
	if err != nil {
		t.Fatal(err)
	}
	var synced []string
	f.sync = func(file *os.File) error {
		_, err := os.Stat(path)
		synced = append(synced, fmt.Sprint(file.Name() == filepath.Dir(path), " ", err == nil))
		return nil
	}
	if err := f.Commit(); err != nil || !slices.Equal(synced, []string{"false false", "true true"}) {
		t.Errorf("folder and named at each sync: %q, %v", synced, err)
	}

	full := errors.New("the disk is full")
	if f, err = CreateAtomicFile(path, PrivateFile); err != nil {
		t.Fatal(err)
	}
	_, _ = f.WriteString("a half")
	f.sync = func(*os.File) error { return full }
	if err := f.Commit(); !errors.Is(err, full) {
		t.Errorf("a sync that fails: %v", err)
	}
	f.Discard()
	only(t, path, "")
}

// Exports and backups have the data of customers. Who shares one with others says so once, by the permissions of the file.
func TestOnlyTheOwnerMayReadANewFile(t *testing.T) {
	t.Parallel()
	for _, before := range []fs.FileMode{0, 0o640, 0o644} {
		path := filepath.Join(t.TempDir(), "states.jsonl")
		if before != 0 {
			if err := errors.Join(os.WriteFile(path, nil, before), os.Chmod(path, before)); err != nil {
				t.Fatal(err)
			}
		}
		var said bytes.Buffer
		if err := WriteDataFile(&Program{Err: &said}, path, writes("text", func() {})); err != nil {
			t.Fatal(err)
		}
		want := before
		if want == 0 {
			want = 0o600
		}
		if about, err := os.Stat(path); err != nil || about.Mode() != want {
			t.Errorf("a file that had %v has %v, %v", before, about.Mode(), err)
		}
		if warned := strings.Contains(said.String(), "every user of this machine can read "+path); warned != (before == 0o644) {
			t.Errorf("of a file with %v it says %q", before, &said)
		}
	}
}

// A backup user reads files that have another name each night.
func TestTheGroupOfASharedFolderMayReadNewFiles(t *testing.T) {
	t.Parallel()
	for folder, want := range map[fs.FileMode]fs.FileMode{
		0o750: 0o600, 0o755: 0o600, 0o750 | fs.ModeSetgid: 0o640, 0o775 | fs.ModeSetgid: 0o640, 0o700 | fs.ModeSetgid: 0o600,
	} {
		path := filepath.Join(t.TempDir(), "shop-2027-01-31.backup")
		if err := os.Chmod(filepath.Dir(path), folder); err != nil {
			t.Fatal(err)
		}
		if err := WriteDataFile(&Program{Err: io.Discard}, path, writes("text", func() {})); err != nil {
			t.Fatal(err)
		}
		if about, err := os.Stat(path); err != nil || about.Mode() != want {
			t.Errorf("in a folder with %v the file has %v, %v, want %v", folder, about.Mode(), err, want)
		}
	}
}

func TestWhatKilledCommandsLeftIsRemoved(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	path, other := filepath.Join(folder, "shop.backup"), filepath.Join(folder, "shop.backup.1.part.gz")
	for _, name := range []string{path + ".123.part", other} {
		if err := os.WriteFile(name, []byte("half"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := WriteAtomically(path, PrivateFile, writes("text", func() {})); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(other); err != nil { // which is the user's
		t.Error(err)
	}
	only(t, path, "text")
}

func TestAFileNeedsAName(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"", ".", "missing/shop.backup"} {
		if err := WriteAtomically(name, PrivateFile, writes("text", func() {})); err == nil {
			t.Errorf("%q is written", name)
		}
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
}

// The shell gives such a name for >(command), and a link may lead to a larger disk.
func TestPipesAndLinksStayWhatTheyAre(t *testing.T) {
	t.Parallel()
	from, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	if err := WriteAtomically(fmt.Sprintf("/dev/fd/%d", to.Fd()), PrivateFile, writes("text", func() {})); err != nil {
		t.Fatal(err)
	}
	_ = to.Close()
	if got, err := io.ReadAll(from); err != nil || string(got) != "text" {
		t.Errorf("the pipe got %q, %v", got, err)
	}

	path, link := filepath.Join(t.TempDir(), "shop.backup"), filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Symlink(path, link)); err != nil {
		t.Fatal(err)
	}
	if err := WriteAtomically(link, PrivateFile, writes("text", func() {})); err != nil {
		t.Fatal(err)
	}
	only(t, path, "text")
}
