package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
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
	return p
}

// manual is every page that users read.
func manual(t *testing.T) []*page {
	t.Helper()
	var pages []*page
	add := func(path string) {
		text, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, parse(path, string(text)))
	}
	add("README.md")
	add("CHANGELOG.md")
	add("examples/README.md")
	add("test/bench/README.md")
	err := filepath.WalkDir(filepath.Join(root, "docs"), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && filepath.Ext(path) == ".md" {
			relative, _ := filepath.Rel(root, path)
			add(relative)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

// lineOf is the number of the line in which a position of a text lies.
func lineOf(text string, position int) int { return strings.Count(text[:position], "\n") + 1 }
