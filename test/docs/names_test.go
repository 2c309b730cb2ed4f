package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// goFile is a Go file, or several, in code font. Files without a folder are those of a reader.
	goFile = regexp.MustCompile("`([a-z][\\w-]*/[\\w./*-]*\\.go)`")
	// goTest is a command that runs some tests or benchmarks of a package.
	goTest = regexp.MustCompile(`go test (\./[\w./-]+)[^\n` + "`" + `]*?-(?:run|bench) '?(\w+)`)
)

// missingNames are the files and tests that a page names and the repository lacks.
func missingNames(p *page) (problems []string) {
	text := p.prose
	for _, b := range p.blocks {
		text += b.text
	}
	for _, match := range goFile.FindAllStringSubmatch(text, -1) {
		if files, err := filepath.Glob(filepath.Join(root, match[1])); err != nil || len(files) == 0 {
			problems = append(problems, fmt.Sprintf("%s names %s, which does not exist", p.path, match[1]))
		}
	}
	for _, match := range goTest.FindAllStringSubmatch(text, -1) {
		if folder, name := match[1], match[2]; name != "xxx" && !hasTest(folder, name) {
			problems = append(problems, fmt.Sprintf("%s runs %s of %s, which has no such test", p.path, name, folder))
		}
	}
	return problems
}

// hasTest tells whether a package has a test or benchmark with a part of a name.
func hasTest(folder, name string) bool {
	files, _ := filepath.Glob(filepath.Join(root, folder, "*_test.go"))
	declared := regexp.MustCompile(`(?m)^func (Test|Benchmark)?\w*` + regexp.QuoteMeta(name))
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil && declared.Match(text) {
			return true
		}
	}
	return false
}

func TestFilesAndTestsOfTheManualExist(t *testing.T) {
	t.Parallel()
	for _, p := range manual(t) {
		for _, problem := range missingNames(p) {
			t.Error(problem)
		}
	}
}

func TestAMissingNameIsFound(t *testing.T) {
	t.Parallel()
	got := missingNames(parse("docs/a.md", "See `test/docs/links_test.go`, `test/docs/lost.go` and `go test ./test/docs -run TestLost`.\n"))
	if len(got) != 2 || !strings.Contains(got[0], "lost.go") || !strings.Contains(got[1], "TestLost") {
		t.Errorf("found %q", got)
	}
}
