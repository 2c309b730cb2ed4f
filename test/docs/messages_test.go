package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

var (
	// joined is where the source goes on with a text in the next line.
	joined = regexp.MustCompile(`" \+\s+"`)
	// varying are the parts of a message that differ each time.
	varying = regexp.MustCompile(`[0-9]+|…`)
)

// sources is the text of all programs and packages, without tests.
func sources(t *testing.T) string {
	t.Helper()
	text, err := readSources()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

var readSources = sync.OnceValues(func() (string, error) {
	files, err := allFiles()
	if err != nil {
		return "", err
	}
	var all strings.Builder
	for _, file := range files {
		if !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "test/") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			return "", err
		}
		all.WriteString(joined.ReplaceAllString(string(text), ""))
	}
	return all.String(), nil
})

// unknownMessages are the messages in the first column of the tables of a text that no program writes.
func unknownMessages(text, source string) (unknown []string) {
	for line := range strings.Lines(text) {
		cells := strings.Split(line, "|")
		if len(cells) < 3 {
			continue
		}
		for _, message := range code.FindAllString(cells[1], -1) {
			if !written(strings.Trim(message, "`"), source) {
				unknown = append(unknown, message)
			}
		}
	}
	return unknown
}

// written tells whether all parts of a message that stay the same are in the source.
func written(message, source string) bool {
	return !slices.ContainsFunc(varying.Split(message, -1), func(part string) bool {
		return !strings.Contains(source, strings.TrimSpace(part))
	})
}

// TestMessagesOfTheManualAreWritten keeps operators from searching a log for a line that was worded anew.
func TestMessagesOfTheManualAreWritten(t *testing.T) {
	t.Parallel()
	const title = "## Log lines"
	_, text, found := strings.Cut(find(t, "docs/reference/problems.md").prose, title)
	text, _, _ = strings.Cut(text, "\n## ")
	if !found || strings.Count(text, "\n| `") < 20 {
		t.Fatalf("docs/reference/problems.md has no table of log lines under %q", title)
	}
	for _, message := range unknownMessages(text, sources(t)) {
		t.Errorf("docs/reference/problems.md explains a message that no program writes: %s", message)
	}
	if got := unknownMessages("| `partitions run`, `partitions walk` | |", sources(t)); len(got) != 1 {
		t.Errorf("of a known and an unknown message %q are unknown", got)
	}
}
