package docs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// maxGuideWords is the limit of a guide. Words are counted as wc -w counts them, with code and tables, because a reader has to read those too.
const maxGuideWords = 1800

// longGuides are the guides that have yet to be divided.
var longGuides = []string{
	"docs/write/workflows.md",
}

func TestGuidesStayWithinTheWordLimit(t *testing.T) {
	guides := tracked(t, "docs/write/*.md")
	if len(guides) == 0 {
		t.Fatal("docs/write has no guides")
	}
	words := map[string]int{}
	for _, file := range guides {
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		words[file] = len(strings.Fields(string(text)))
		if words[file] > maxGuideWords && !slices.Contains(longGuides, file) {
			t.Errorf("%s has %d words, and a guide may have %d: divide it by task, or move its rules to docs/reference", file, words[file], maxGuideWords)
		}
	}
	for _, file := range longGuides {
		if words[file] <= maxGuideWords {
			t.Errorf("%s needs no exception any more: remove it from longGuides", file)
		}
	}
}
