package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// textsIn returns what the first group of a pattern matches in a file of the repository, each time.
func textsIn(t *testing.T, path, pattern string) (found []string) {
	t.Helper()
	source, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(source), -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		t.Fatalf("%s has nothing like %s", path, pattern)
	}
	return found
}

// firstColumn returns the texts in code font from the first column of all tables whose head begins as given.
func firstColumn(text, head string) (names []string) {
	for _, table := range strings.Split(text, "\n\n"+head)[1:] {
		table, _, _ = strings.Cut(table, "\n\n")
		for _, row := range strings.Split(table, "\n")[2:] {
			for _, name := range code.FindAllString(strings.Split(row, "|")[1], -1) {
				names = append(names, strings.Trim(name, "`"))
			}
		}
	}
	return names
}

// TestTheTablesOfReasonsAreThoseOfTheCode lets an operator look up each value that a metric or status can show.
func TestTheTablesOfReasonsAreThoseOfTheCode(t *testing.T) {
	t.Parallel()
	const (
		metrics       = "docs/reference/metrics.md"
		namesOfString = `\[\.\.\.\]string\{"none", "(.*)"\}`
	)
	for _, c := range []struct{ page, head, file, pattern string }{
		{metrics, "| `reason` of an endpoint |", "internal/worker/dispatch/obstacle.go", namesOfString},
		{metrics, "| `reason` of a topic |", "internal/worker/reading/hold.go", namesOfString},
		{metrics, "| `reason` of the worker |", "internal/worker/health/waits.go", `LoopSeconds\.WithLabelValues\("(\w+)"\)`},
		{metrics, "| `outcome` |", "internal/worker/httpin/metrics.go", `\toutcome\w+ += "(\w+)"`},
		{"docs/reference/problems.md", "| `kind` |", "internal/admin/adminapi/status.go", `TroubleKind .json:"kind" enum:"([\w,-]+)"`},
		{"docs/reference/problems.md", "| Note's `kind` |", "internal/control/note.go", `json:"kind" enum:"([\w,-]+)"`},
	} {
		want := regexp.MustCompile(`[\w-]+`).FindAllString(strings.Join(textsIn(t, c.file, c.pattern), " "), -1)
		got := firstColumn(find(t, c.page).prose, c.head)
		slices.Sort(want)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s has under %s\n%q, and %s has\n%q", c.page, c.head, got, c.file, want)
		}
	}
}

// TestTheReasonsOfWaitingRequestsAreWritten lets an operator find on the page the text that status has printed.
func TestTheReasonsOfWaitingRequestsAreWritten(t *testing.T) {
	t.Parallel()
	texts, source := firstColumn(find(t, "docs/operate/troubleshooting.md").prose, "| `status` says |"), sources(t)
	if len(texts) < 9 {
		t.Fatalf("the page has only these reasons for which requests wait: %q", texts)
	}
	for _, text := range texts {
		if !written(text, source) {
			t.Errorf("docs/operate/troubleshooting.md explains a text that status does not print: %s", text)
		}
	}
}
