package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// maxGuideWords is the limit of a guide. Words are counted as wc -w counts them, with code and tables, because a reader has to read those too.
const maxGuideWords = 1800

func TestGuidesStayWithinTheWordLimit(t *testing.T) {
	guides := tracked(t, "docs/write/*.md")
	if len(guides) == 0 {
		t.Fatal("docs/write has no guides")
	}
	for _, file := range guides {
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		if words := len(strings.Fields(string(text))); words > maxGuideWords {
			t.Errorf("%s has %d words, and a guide may have %d: divide it by task, or move its rules to docs/reference", file, words, maxGuideWords)
		}
	}
}

func TestGuidesBeginWithAnExample(t *testing.T) {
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
