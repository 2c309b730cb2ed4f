package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// maxGuideWords is the limit of a guide. Words are counted as wc -w counts them, with code and tables, because a reader has to read those too.
const maxGuideWords = 1800

// detailPages have the mechanisms and rare cases that change nothing in what a user writes, sets or does.
const detailPages = "docs/internals/time.md docs/internals/calls.md docs/internals/memory.md docs/internals/recovery.md " +
	"docs/internals/runs.md docs/internals/decoding.md docs/internals/rehearsals.md docs/internals/measurements.md"

func countWords(t *testing.T, file string) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		t.Fatal(err)
	}
	return len(strings.Fields(string(text)))
}

// Each budget is a little above the size of its part. A page counts for the first part that has it.
func TestThePartsOfTheManualStayWithinTheirBudgets(t *testing.T) {
	t.Parallel()
	counted := map[string]bool{}
	for _, part := range []struct {
		name, patterns string
		budget         int
	}{
		{"the tables of commands, keys and problems", "docs/*/commands.md docs/*/module.md docs/*/metrics.md docs/*/doctor.md docs/*/problems.md", 27_400},
		{"the pages on upgrades and old data", upgradePage + " " + journalsPage, 2_300},
		{"the other pages of the reference", "docs/reference/*.md", 56_600},
		{"the contract for SDKs", "docs/internals/sdk.md docs/internals/many-calls.md", 6_650},
		{"the details behind the reference", detailPages, 12_750},
		{"the pages for contributors", "CONTRIBUTING.md docs/internals/*.md", 12_100},
		{"the guides", "docs/*.md", 51_200},
		{"the entries of the changelog", "CHANGELOG.md", 1_500},
	} {
		words := 0
		for _, file := range tracked(t, strings.Fields(part.patterns)...) {
			if !counted[file] {
				words += countWords(t, file)
			}
			counted[file] = true
		}
		if words > part.budget {
			t.Errorf("%s have %d words, and may have %d: remove repeats and what readers do not need, because budgets only fall", part.name, words, part.budget)
		}
		if words < part.budget*9/10 {
			t.Errorf("%s have shrunk to %d words: lower their budget of %d, so that they stay short", part.name, words, part.budget)
		}
	}
}

func TestGuidesStayWithinTheWordLimit(t *testing.T) {
	t.Parallel()
	guides := tracked(t, "docs/write/*.md")
	if len(guides) == 0 {
		t.Fatal("docs/write has no guides")
	}
	for _, file := range guides {
		// A reader sees one of two tabs, so the shorter one does not count.
		words, p := countWords(t, file), find(t, file)
		for i, b := range p.blocks {
			if python, paired := pythonTab(p, i); paired {
				words -= min(len(strings.Fields(b.text)), len(strings.Fields(python.text)))
			}
		}
		if words > maxGuideWords {
			t.Errorf("%s has %d words, and a guide may have %d: divide it by task, or move its rules to docs/reference", file, words, maxGuideWords)
		}
	}
}

func TestGuidesBeginWithAnExample(t *testing.T) {
	t.Parallel()
	const maxWordsBefore = 250
	for _, file := range tracked(t, "docs/write/*.md") {
		p := find(t, file)
		if len(p.blocks) == 0 {
			t.Errorf("%s has no example", file)
			continue
		}
		before := strings.Join(strings.Split(p.prose, "\n")[:p.blocks[0].line], " ")
		if words := len(strings.Fields(before)); words > maxWordsBefore {
			t.Errorf("%s has %d words before its first example, and may have %d", file, words, maxWordsBefore)
		}
	}
}
