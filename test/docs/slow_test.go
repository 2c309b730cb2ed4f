package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTheSlowTestsExist notices a slow test that was renamed, and so has come back into make test.
func TestTheSlowTestsExist(t *testing.T) {
	textOf := func(pattern string) string {
		var all strings.Builder
		for _, file := range tracked(t, pattern) {
			text, err := os.ReadFile(filepath.Join(root, file))
			if err != nil {
				t.Fatal(err)
			}
			all.Write(text)
		}
		return all.String()
	}
	goTests := textOf("*_test.go")
	for line := range strings.SplitSeq(textOf("test/slow.txt"), "\n") {
		found := line == "" || strings.HasPrefix(line, "#")
		switch first, rest, _ := strings.Cut(line, "/"); {
		case strings.HasPrefix(first, "Test"):
			found = strings.Contains(goTests, "func "+first+"(")
		case first == ".":
			found = len(tracked(t, rest+"/*_test.go")) > 0
		case first == "tests":
			file, name, _ := strings.Cut(line, "::")
			found = strings.Contains(textOf("python/"+file), "def "+name)
		}
		if !found {
			t.Errorf("test/slow.txt has the line %q, which names no test", line)
		}
	}
}
