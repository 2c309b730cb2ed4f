package previous

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheManualOfTheLastRelease(t *testing.T) {
	c := newCheckout(t)
	for _, part := range []struct {
		name string
		test func(*testing.T)
	}{
		{"pages", c.followPages},
		{"Go guides", c.followGoGuides},
		{"Go examples", c.testGoExamples},
		{"Go programs", c.compileGoPrograms},
		{"Python examples", c.testPythonExamples},
		{"Python programs", c.loadPythonPrograms},
		{"modules", c.validateModules},
		{"names", c.findNames},
	} {
		t.Run(part.name, func(t *testing.T) {
			t.Parallel()
			part.test(t)
		})
	}
}

// pagesOf returns the Markdown files that users read, by their paths.
func pagesOf(t *testing.T, tree string) map[string]string {
	t.Helper()
	pages := textsOf(t, tree, ".md", "README.md", "docs", "examples")
	// These speak of what only contributors use, and of what older releases had.
	maps.DeleteFunc(pages, func(page, _ string) bool { return within(page, []string{"docs/internals", "docs/releases"}) })
	return pages
}

// textsOf returns the texts of the files with an extension, by their paths.
func textsOf(t *testing.T, tree, extension string, folders ...string) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for _, folder := range folders {
		for _, file := range filesBelow(t, tree, folder) {
			if path.Ext(file) == extension {
				texts[file] = read(t, filepath.Join(tree, file))
			}
		}
	}
	return texts
}

// A block is a fenced part of a page.
type block struct {
	page string
	line int
	text string
}

func (b block) String() string { return fmt.Sprintf("%s:%d", b.page, b.line) }

// blocks returns the manual's blocks of one language.
func (c *checkout) blocks(t *testing.T, language string) (blocks []block) {
	t.Helper()
	fenced, pages := regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$"), pagesOf(t, c.folder)
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		text := pages[page]
		for _, at := range fenced.FindAllStringSubmatchIndex(text, -1) {
			blocks = append(blocks, block{page, strings.Count(text[:at[2]], "\n") + 1, text[at[2]:at[3]]})
		}
	}
	return blocks
}

// atLeast fails if a search has found too little, as after a change of the manual's form.
func atLeast(t *testing.T, want, got int, what string) {
	t.Helper()
	t.Logf("%d %s", got, what)
	if got < want {
		t.Errorf("only %d %s were found, want %d or more", got, what, want)
	}
}
