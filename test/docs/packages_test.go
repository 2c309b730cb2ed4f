package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestTheArchitectureHasEveryPackage compares the drawing of the folders, and the table of packages, with what is there.
func TestTheArchitectureHasEveryPackage(t *testing.T) {
	t.Parallel()
	listed := listedPackages(t)
	there := map[string]bool{}
	for _, file := range tracked(t) {
		folder := filepath.Dir(file)
		if root, _, below := strings.Cut(file, "/"); below && !strings.HasPrefix(root, ".") {
			there[root] = true
		}
		if strings.HasSuffix(file, ".go") && !ofAnother.MatchString(folder) {
			there[folder] = true
		}
	}
	for name := range there {
		if !listed[name] {
			t.Errorf("docs/internals/architecture.md does not say what %s is for", name)
		}
	}
	for name := range listed {
		if _, err := os.Stat(filepath.Join(root, name)); err != nil {
			t.Errorf("docs/internals/architecture.md lists %s, which does not exist", name)
		}
	}
}

// ofAnother are folders of which the page names the one above.
var ofAnother = regexp.MustCompile(`^(cmd|examples|scripts|release|adapters)/|^test/.*/|^statefun/statefuntest$|^internal$`)

// listedPackages are the folders in the drawing, and the packages in the table, whose rows begin with their folder.
func listedPackages(t *testing.T) map[string]bool {
	t.Helper()
	p := find(t, "docs/internals/architecture.md")
	listed := map[string]bool{"internal": true}
	for _, b := range p.blocks {
		for _, folder := range regexp.MustCompile(`\b[a-z/]+/`).FindAllString(b.text, -1) {
			listed[strings.TrimSuffix(folder, "/")] = true
		}
	}
	_, text, _ := strings.Cut(p.prose, "\n## Packages\n")
	text, _, _ = strings.Cut(text, "\n## ")
	for line := range strings.Lines(text) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			folder := strings.Trim(code.FindString(cells[1]), "`")
			for _, name := range code.FindAllString(cells[2], -1) {
				listed[folder+"/"+strings.Trim(name, "`")] = true
			}
		}
	}
	return listed
}

// TestTheArchitectureHasEveryTopic looks for the topics that package topics names after the application.
func TestTheArchitectureHasEveryTopic(t *testing.T) {
	t.Parallel()
	_, text, _ := strings.Cut(find(t, "docs/internals/architecture.md").prose, "\n| Topic |")
	text, _, _ = strings.Cut(text, "\n\n")
	named := regexp.MustCompile(`return [\w.]*pplicationID \+ "(-[a-z-]+)"`)
	found := 0
	for _, file := range tracked(t, "internal/kafka/topics/*.go") {
		source, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range named.FindAllStringSubmatch(string(source), -1) {
			found++
			if !strings.Contains(text, "`APP"+match[1]+"`") {
				t.Errorf("docs/internals/architecture.md does not list the topic APP%s", match[1])
			}
		}
	}
	if found < 5 {
		t.Errorf("package topics names %d topics, want 5 or more", found)
	}
}
