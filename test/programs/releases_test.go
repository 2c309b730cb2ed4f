package programs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// TestTheLastReleaseOfTheChangelogIsTested fails if the upgrade tests use another release. The commit
// of a release cannot list its own hash, so the next one does.
func TestTheLastReleaseOfTheChangelogIsTested(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	must(t, err)
	number := numberOfSources(t)
	var earlier, commits []string
	for _, row := range regexp.MustCompile("(?m)^\\| \\[?([\\d.]+)[^|]*\\| `(\\w+)` ").FindAllStringSubmatch(string(text), -1) {
		earlier, commits = append(earlier, row[1]), append(commits, row[2])
	}
	if len(commits) == 0 || commits[0] != process.Previous {
		t.Errorf("CHANGELOG.md has the releases %v, and test/harness/process/released.go must name the first of them, not %s", commits, process.Previous)
	}
	for _, heading := range regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)\s`).FindAllStringSubmatch(string(text), -1) {
		if heading[1] != number && !slices.Contains(earlier, heading[1]) {
			t.Errorf("the table of releases in CHANGELOG.md lacks %s: see docs/internals/releasing.md", heading[1])
		}
	}
	if next, _, _ := strings.Cut(number, "-"); slices.Contains(earlier, next) {
		t.Errorf("python/VERSION has %s, but %s is released: write the next number there", number, next)
	}
}

// TestOnlyOneCommitHasTheNumberOfARelease keeps pip from taking later code for the installed release.
func TestOnlyOneCommitHasTheNumberOfARelease(t *testing.T) {
	process.NeedHistory(t)
	number := numberOfSources(t)
	if !strings.HasSuffix(number, "-dev") && strings.Fields(run(t, root, nil, "git", "show", "HEAD^:python/VERSION"))[0] == number {
		t.Errorf("the commit before this one is %s too: write the next number with -dev into python/VERSION", number)
	}
}

func numberOfSources(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "python", "VERSION"))
	must(t, err)
	return strings.Fields(string(text))[0]
}
