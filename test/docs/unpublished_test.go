package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// unpublished matches the addresses that this project would have if it were published, and commands that download it. The path of the Go
// module alone is a name to import, and no address.
var unpublished = regexp.MustCompile(strings.Join([]string{
	`(://|git@)(www\.)?github\.com[/:]statefun-kafka\b`,
	`\b(ghcr\.io|docker\.io|quay\.io|pkg\.go\.dev|pypi\.org|npmjs\.com|shields\.io|githubusercontent\.com)/\S*statefun[-_]kafka`,
	`statefun-kafka\.github\.io`,
	`\bgo (get|install|run) (-\S+ )*github\.com/statefun-kafka/`,
	`\bpip[3x]? install (-\S+ )*["']?statefun[-_]kafka($|[^\w-])`,
}, "|"))

// TestNoFileNamesAnAddressAtWhichNothingIsPublished reads all files, because messages and the metadata of packages have readers too.
func TestNoFileNamesAnAddressAtWhichNothingIsPublished(t *testing.T) {
	t.Parallel()
	for _, file := range tracked(t) {
		if file == "test/docs/unpublished_test.go" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		for i, line := range strings.Split(string(text), "\n") {
			// The pattern is slow, and nearly all lines with the name are imports.
			if strings.Contains(line, "statefun") && !strings.HasPrefix(line, "\t\"github.com/") && unpublished.MatchString(line) {
				t.Errorf("%s:%d names %q, but nothing is published: say what works in a clone", file, i+1, unpublished.FindString(line))
			}
		}
	}
}

func TestAnUnpublishedAddressIsFound(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		`pip install "git+https://github.com/statefun-kafka/statefun-kafka#subdirectory=python"`: true,
		"git clone git@github.com:statefun-kafka/statefun-kafka":                                 true,
		"https://img.shields.io/github/v/release/statefun-kafka/statefun-kafka":                  true,
		"https://pkg.go.dev/github.com/statefun-kafka/statefun-kafka":                            true,
		"oci://ghcr.io/statefun-kafka/charts/statefun-kafka":                                     true,
		"go install github.com/statefun-kafka/statefun-kafka/cmd/statefun-kafka@latest":          true,
		"go get -u github.com/statefun-kafka/statefun-kafka":                                     true,
		"pip install statefun-kafka":                                                             true,
		"`pip install -U statefun-kafka==1.2.3`":                                                 true,
		"pip install ./python":                                                                   false,
		"pip install statefun_kafka-1.2.3-py3-none-any.whl":                                      false,
		`import "github.com/statefun-kafka/statefun-kafka/statefun"`:                             false,
		"go mod edit -replace github.com/statefun-kafka/statefun-kafka=../clone":                 false,
		"https://github.com/redpanda-data/redpanda/pull/28560":                                   false,
	} {
		if got := unpublished.MatchString(text); got != want {
			t.Errorf("%s is taken for an unpublished address: %v, want %v", text, got, want)
		}
	}
}
