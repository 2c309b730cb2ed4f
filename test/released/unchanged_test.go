package released

import (
	"bytes"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var word = regexp.MustCompile(`\w+`)

// unchangedTests returns those Python test files of a release that today's tests have too, with
// all that they use. CI runs today's tests on today's package, so a second run would prove nothing.
//
// A file uses each module or folder beside it whose name it has anywhere, and not only in an import.
// A file with __file__ may read any data, so it counts as changed.
func unchangedTests(t *testing.T, released, current fs.FS) (unchanged []string) {
	t.Helper()
	usedBy, changed := map[string][]string{}, []string{}
	must(t, fs.WalkDir(released, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(released, file)
		module, _, _ := strings.Cut(strings.TrimSuffix(file, ".py"), "/")
		for _, name := range word.FindAllString(string(text), -1) {
			usedBy[name] = append(usedBy[name], module)
		}
		if now, missing := fs.ReadFile(current, file); missing != nil || !bytes.Equal(text, now) || bytes.Contains(text, []byte("__file__")) {
			changed = append(changed, module)
		}
		return err
	}))
	for i := 0; i < len(changed); i++ {
		for _, user := range usedBy[changed[i]] {
			if !slices.Contains(changed, user) {
				changed = append(changed, user)
			}
		}
	}
	tests, err := fs.Glob(released, "test_*.py")
	must(t, err)
	return slices.DeleteFunc(tests, func(file string) bool { return slices.Contains(changed, strings.TrimSuffix(file, ".py")) })
}

func TestOnlyTestsThatRunTodayAreLeftOut(t *testing.T) {
	folder := func(texts map[string]string) fs.FS {
		files := fstest.MapFS{}
		for name, text := range map[string]string{
			"test_same.py": "import shop", "shop.py": "", "test_data.py": "Path(__file__)",
			"test_direct.py": "from helper import a", "test_indirect.py": "import test_direct",
			"test_folder.py": "import stories.read", "stories/read.py": "a = 1",
		} {
			files[name] = &fstest.MapFile{Data: []byte(text)}
		}
		for name, text := range texts {
			files[name] = &fstest.MapFile{Data: []byte(text)}
		}
		return files
	}
	released := folder(map[string]string{"helper.py": "a = 1", "test_edited.py": "assert 1", "test_removed.py": "", "stories/a.json": "1"})
	current := folder(map[string]string{"helper.py": "a = 2", "test_edited.py": "assert 2", "test_added.py": "", "stories/a.json": "2"})
	if got, want := unchangedTests(t, released, current), []string{"test_same.py"}; !slices.Equal(got, want) {
		t.Errorf("%v are left out, want %v", got, want)
	}
}
