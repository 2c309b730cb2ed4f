package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// root is the folder of the repository.
const root = "../.."

// block is a fenced part of a page.
type block struct {
	language, text string
	line           int // of the page, where the text begins
}

// page is one Markdown file.
type page struct {
	path   string // from the root of the repository
	prose  string // the text without its fenced blocks, which are empty lines here
	blocks []block
	// anchors are those of its headings. They are found once, because many links lead to one page.
	anchors func() map[string]bool
}

// fence begins and ends a block.
var fence = regexp.MustCompile("^ *```(.*)$")

// parse divides a page into prose and blocks.
func parse(path, text string) *page {
	p := &page{path: path}
	var prose strings.Builder
	var open *block
	number := 0
	for line := range strings.Lines(text) {
		number++
		marker := fence.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
		switch {
		case marker != nil && open == nil:
			open = &block{language: marker[1], line: number + 1}
		case marker != nil:
			p.blocks, open = append(p.blocks, *open), nil
		case open != nil:
			open.text += line
		default:
			prose.WriteString(line)
			continue
		}
		prose.WriteString("\n")
	}
	p.prose = prose.String()
	p.anchors = sync.OnceValue(func() map[string]bool { return anchors(p.prose) })
	return p
}

// readPage parses a file of the repository. All tests share the page, so none may change it.
var readPage = onceEach(func(path string) (*page, error) {
	text, err := os.ReadFile(filepath.Join(root, path))
	return parse(path, string(text)), err
})

// manual is every page that users read.
func manual(t *testing.T) []*page {
	t.Helper()
	pages, err := readManual()
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

var readManual = sync.OnceValues(func() ([]*page, error) {
	paths := []string{"README.md", "CHANGELOG.md", "examples/README.md", "test/bench/README.md"}
	err := fs.WalkDir(os.DirFS(root), "docs", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && filepath.Ext(path) == ".md" {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	pages := make([]*page, len(paths))
	for i, path := range paths {
		if pages[i], err = readPage(path); err != nil {
			return nil, err
		}
	}
	return pages, nil
})

// lineOf is the number of the line in which a position of a text lies.
func lineOf(text string, position int) int { return strings.Count(text[:position], "\n") + 1 }
