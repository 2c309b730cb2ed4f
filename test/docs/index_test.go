package docs

import (
	"os/exec"
	"regexp"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

const indexPage = "docs/README.md"

func TestTheIndexHasEveryPage(t *testing.T) {
	t.Parallel()
	if !linked(find(t, "README.md"))[indexPage] {
		t.Errorf("README.md does not link to %s", indexPage)
	}
	listed, pages := linked(find(t, indexPage)), tracked(t, "docs/*.md")
	if len(pages) == 0 {
		t.Fatal("docs/ has no pages")
	}
	for _, file := range pages {
		if !listed[file] && file != indexPage {
			t.Errorf("%s has no line for %s", indexPage, file)
		}
	}
}

// printedByTheRelease are the pages and sections that the messages, alerts, dashboards and chart values of a release name.
func printedByTheRelease(t *testing.T, release string) (names []string) {
	t.Helper()
	process.NeedHistory(t)
	cmd := exec.CommandContext(t.Context(), "git", "grep", "-h", "docs/", release, "--", "*.go", "*.yaml", "*.json", ":!*_test.go", ":!test/")
	cmd.Dir = root
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("search the release %s, which needs a clone with its history: %v", release, err)
	}
	goComment := regexp.MustCompile(`(?m)(^|\s)// .*$`)
	return pageName.FindAllString(goComment.ReplaceAllString(string(out), ""), -1)
}

// doctor names this section in prose, where the tests of links do not see it.
func TestTheSectionThatDoctorNamesExists(t *testing.T) {
	t.Parallel()
	if why := broken(top, "docs/operate/kafka.md#missing-transaction-markers"); why != "" {
		t.Error(why)
	}
}

// During a rolling upgrade, workers and alerts of the last release name pages of today's manual.
func TestWhatTheLastReleasePrintsLeadsToAPage(t *testing.T) {
	t.Parallel()
	for _, name := range printedByTheRelease(t, process.Previous) {
		if why := broken(top, name); why != "" {
			t.Errorf("the last release names %s: %s", name, why)
		}
	}
}
