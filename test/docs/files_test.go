package docs

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
)

// tracked are the files of the repository that match one of the patterns, or all files without a
// pattern. As in git, a star also matches slashes, and a folder stands for all files below it.
func tracked(t *testing.T, patterns ...string) []string {
	t.Helper()
	files, err := allFiles()
	if err != nil {
		t.Fatalf("list the files of the repository: %v", err)
	}
	alternatives := strings.NewReplacer(`\*`, ".*", "\n", "|").Replace(regexp.QuoteMeta(strings.Join(patterns, "\n")))
	wanted := regexp.MustCompile("^(" + alternatives + ")(/|$)")
	return slices.DeleteFunc(slices.Clone(files), func(file string) bool { return len(patterns) > 0 && !wanted.MatchString(file) })
}

var allFiles = sync.OnceValues(func() ([]string, error) {
	if _, err := os.Stat(filepath.Join(root, ".git")); err != nil {
		return filesOfArchive(os.DirFS(root), ".", nil)
	}
	out, err := exec.Command("git", "-C", root, "ls-files", "--cached", "--others", "--exclude-standard").Output()
	return slices.DeleteFunc(strings.Split(strings.TrimSpace(string(out)), "\n"), func(file string) bool {
		_, err := os.Stat(filepath.Join(root, file)) // a file may be deleted and not committed
		return err != nil
	}), err
})

// filesOfArchive lists a folder without git. Of the patterns in .gitignore it knows the two forms
// that this project uses: a name anywhere, and a path that begins with a slash.
func filesOfArchive(archive fs.FS, folder string, ignored []string) (files []string, err error) {
	rules, err := fs.ReadFile(archive, path.Join(folder, ".gitignore"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for rule := range strings.Lines(string(rules)) {
		if strings.HasPrefix(rule, "/") {
			rule = "/" + folder + rule
		}
		ignored = append(ignored, path.Clean(strings.TrimSpace(rule)))
	}
	entries, err := fs.ReadDir(archive, folder)
	for _, entry := range entries {
		name := path.Join(folder, entry.Name())
		if slices.ContainsFunc(ignored, func(rule string) bool {
			byName, _ := path.Match(rule, entry.Name())
			byPath, _ := path.Match(rule, "/"+name)
			return byName || byPath
		}) {
			continue
		}
		found := []string{name}
		if entry.IsDir() {
			if found, err = filesOfArchive(archive, name, ignored); err != nil {
				return nil, err
			}
		}
		files = append(files, found...)
	}
	return files, err
}

func TestAnArchiveIsListedWithoutWhatWasBuiltInIt(t *testing.T) {
	t.Parallel()
	got, err := filesOfArchive(fstest.MapFS{
		".gitignore": {Data: []byte("/bin/\n*.test\n")}, "a/.gitignore": {Data: []byte("/target/\n")},
		"bin/x": {}, "a/bin/x": {}, "a/x.test": {}, "a/target/x": {}, "target/x": {},
	}, ".", nil)
	if want := []string{".gitignore", "a/.gitignore", "a/bin/x", "target/x"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, want %q: %v", got, want, err)
	}
}
