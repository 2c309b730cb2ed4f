package released

import (
	"bytes"
	"io/fs"
	"regexp"
	"slices"
	"testing"
	"testing/fstest"
)

var word = regexp.MustCompile(`\w+`)

// unchangedTests returns those Python test files of a release that today's tests have too, with
// all that they use. CI runs today's tests on today's package, so a second run would prove nothing.
//
// A file uses each module beside it whose name it has anywhere, and not only in an import. A file
// with __file__ may read any data, so it counts as changed.
func unchangedTests(t *testing.T, released, current fs.FS) (unchanged []string) {
	t.Helper()
	files, err := fs.Glob(released, "*.py")
	must(t, err)
	usedBy, changed := map[string][]string{}, []string{}
	for _, file := range files {
		text, err := fs.ReadFile(released, file)
		must(t, err)
		for _, name := range word.FindAll(text, -1) {
			usedBy[string(name)+".py"] = append(usedBy[string(name)+".py"], file)
		}
		if now, err := fs.ReadFile(current, file); err != nil || !bytes.Equal(text, now) || bytes.Contains(text, []byte("__file__")) {
			changed = append(changed, file)
		}
	}
	for i := 0; i < len(changed); i++ {
		for _, user := range usedBy[changed[i]] {
			if !slices.Contains(changed, user) {
				changed = append(changed, user)
			}
		}
	}
	tests, err := fs.Glob(released, "test_*.py")
	must(t, err)
	return slices.DeleteFunc(tests, func(file string) bool { return slices.Contains(changed, file) })
}

func TestOnlyTestsThatRunTodayAreLeftOut(t *testing.T) {
	folder := func(texts map[string]string) fs.FS {
		files := fstest.MapFS{}
		for name, text := range map[string]string{
			"test_same.py": "import shop", "shop.py": "", "test_data.py": "Path(__file__)",
			"test_direct.py": "from helper import a", "test_indirect.py": "import test_direct",
		} {
			files[name] = &fstest.MapFile{Data: []byte(text)}
		}
		for name, text := range texts {
			files[name] = &fstest.MapFile{Data: []byte(text)}
		}
		return files
	}
	released := folder(map[string]string{"helper.py": "a = 1", "test_edited.py": "assert 1", "test_removed.py": ""})
	current := folder(map[string]string{"helper.py": "a = 2", "test_edited.py": "assert 2", "test_added.py": ""})
	if got, want := unchangedTests(t, released, current), []string{"test_same.py"}; !slices.Equal(got, want) {
		t.Errorf("%v are left out, want %v", got, want)
	}
}
