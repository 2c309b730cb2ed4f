package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const referencePage = "docs/reference/commands.md"

func TestTheReferenceOfCommandsIsCurrent(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(root, referencePage))
	if err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), "commands.md")
	if err := os.WriteFile(copied, append(page, "a line that the command must remove\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), statefunKafka(t), "reference", copied).CombinedOutput(); err != nil {
		t.Fatalf("write the reference: %v\n%s", err, out)
	}
	current, err := os.ReadFile(copied)
	if err != nil {
		t.Fatal(err)
	}
	if string(current) != string(page) {
		t.Errorf("%s differs from the help texts; run: go run ./cmd/statefun-kafka reference %s", referencePage, referencePage)
	}
}

// The section on the Python package is written by hand, so it is compared with the names in the package's source.
func TestTheReferenceHasTheCommandsOfThePythonPackage(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile(filepath.Join(root, "python/src/statefun_kafka/command.py"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(find(t, referencePage).prose, "\n## Commands of the Python package\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for form, start := range map[string]string{`_parser\(\s*"([a-z-]+)"`: "\n### ", `add_argument\(\s*"(--[a-z-]+)"`: "\n| `"} {
		names := regexp.MustCompile(form).FindAllStringSubmatch(string(source), -1)
		if len(names) < 3 {
			t.Errorf("command.py has only %d matches of %s", len(names), form)
		}
		for _, name := range names {
			if !regexp.MustCompile(regexp.QuoteMeta(start+name[1]) + "[ `\n]").MatchString(section) {
				t.Errorf("%s lacks %s: add it by hand under \"Commands of the Python package\"", referencePage, name[1])
			}
		}
	}
}
