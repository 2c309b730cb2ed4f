package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

var (
	link    = regexp.MustCompile(`\]\(([^()\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	code    = regexp.MustCompile("(?s)`[^`]+`")
	// linkText is a whole link, with its text as the group.
	linkText = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
)

// anchors are the names that GitHub gives to the headings of a page.
func anchors(prose string) map[string]bool {
	found := map[string]bool{}
	for _, match := range heading.FindAllStringSubmatch(prose, -1) {
		title := linkText.ReplaceAllString(match[1], "$1")
		slug := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case unicode.IsLetter(r), unicode.IsDigit(r), r == '-', r == '_':
				return unicode.ToLower(r)
			}
			return -1
		}, title)
		name := slug
		for n := 1; found[name]; n++ {
			name = fmt.Sprintf("%s-%d", slug, n)
		}
		found[name] = true
	}
	return found
}

// brokenLinks checks the links of a page to files and anchors of the repository.
func brokenLinks(p *page) (problems []string) {
	prose := code.ReplaceAllStringFunc(p.prose, func(s string) string { return strings.Repeat("\n", strings.Count(s, "\n")) })
	for _, at := range link.FindAllStringSubmatchIndex(prose, -1) {
		target := prose[at[2]:at[3]]
		if strings.Contains(target, "://") {
			continue
		}
		if why := broken(p, target); why != "" {
			problems = append(problems, fmt.Sprintf("%s:%d: the link to %s is broken: %s", p.path, lineOf(prose, at[0]), target, why))
		}
	}
	return problems
}

// broken says why a link leads nowhere; empty if it leads somewhere.
func broken(p *page, target string) string {
	file, anchor, _ := strings.Cut(target, "#")
	if file != "" {
		path := filepath.Join(filepath.Dir(p.path), file)
		_, err := os.Stat(filepath.Join(root, path))
		if err != nil {
			return "there is no such file"
		}
		if anchor == "" {
			return ""
		}
		if p, err = readPage(path); err != nil {
			return err.Error()
		}
	}
	if !p.anchors()[anchor] {
		return "the page has no such heading"
	}
	return ""
}

func TestLinksLeadSomewhere(t *testing.T) {
	t.Parallel()
	for _, file := range tracked(t, "*.md") { // also the pages beside the manual, which link to it
		p, err := readPage(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, problem := range brokenLinks(p) {
			t.Error(problem)
		}
	}
}

func TestABrokenLinkIsFound(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"# A page\n\nSee [limits](reference/limits.md#memory-and-requests).": "limits.md#memory-and-requests is broken: the page has no such heading",
		"# A page\n\nSee [nothing](nothing.md).":                             "docs/a.md:3: the link to nothing.md is broken: there is no such file",
		"# A page\n\nSee [below](#bellow).\n\n## Below":                      "#bellow is broken",
		"# A page\n\nSee [below](#below-1).\n\n## Below\n## Below":           "",
	} {
		got := strings.Join(brokenLinks(parse("docs/a.md", text)), "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q gives %q, not %q", text, got, want)
		}
	}
}

// pageName is how code and messages name a page of the manual, or one of its sections.
var pageName = regexp.MustCompile(`docs/[A-Za-z0-9/-]+\.md(#[a-z0-9-]+)?`)

// top stands for a page in the top folder, from which the names in code lead.
var top = &page{path: "README.md"}

// TestPagesThatCodeNamesExist keeps errors and comments from sending their reader to a page that was renamed.
func TestPagesThatCodeNamesExist(t *testing.T) {
	t.Parallel()
	for _, file := range tracked(t, "*.go", "*.yaml", "*.yml", "Makefile", "*.py", "*.json", "*.html", "*.md") {
		if strings.HasPrefix(file, "internal/lint/") || strings.HasPrefix(file, "test/docs/") {
			continue // their tests make pages up
		}
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		for _, at := range pageName.FindAllIndex(text, -1) {
			name := string(text[at[0]:at[1]])
			if why := broken(top, name); why != "" {
				t.Errorf("%s:%d names %s: %s", file, lineOf(string(text), at[0]), name, why)
			}
		}
	}
}

// linked are the files to which pages link, from the root of the repository.
func linked(pages ...*page) map[string]bool {
	files := map[string]bool{}
	for _, p := range pages {
		for _, match := range link.FindAllStringSubmatch(p.prose, -1) {
			file, _, _ := strings.Cut(match[1], "#")
			files[filepath.Join(filepath.Dir(p.path), file)] = true
		}
	}
	return files
}

// TestEveryPictureIsShown finds pictures that no reader comes to.
func TestEveryPictureIsShown(t *testing.T) {
	t.Parallel()
	shown := linked(manual(t)...)
	for _, file := range tracked(t, "docs/*.svg") {
		if !shown[file] && !shown[filepath.Dir(file)] {
			t.Errorf("no page links to %s", file)
		}
	}
}
