package previous

import (
	"bytes"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// proseFiles are the files of the release's test/docs that run no code of the manual. They compare
// its prose with the sources, the help texts or the layout of the repository, which may all change.
var proseFiles = []string{
	"figures", "files", "index", "length", "limits", "links", "messages", "names", "packages", "programs", "reasons", "reference", "releases", "unpublished",
}

// leftOut are further tests of the release that do not run. All others do, also those that a new
// release brings.
var leftOut = []string{
	// These compare prose with the sources, or count words and lines, to which a step may add.
	"TestThePageForSDKAuthorsHasEveryReservedName",
	"TestTheReasonsForWaitingAreThoseOfStatus",
	"TestANewcomerShipsAfterFewWords",
	"TestTheReadmeIsShortAndBeginsWithItsCommands",
	"TestTheProgramsAreShort",
	"TestTheLogicOfAnOrderIsOneShortFunction",
	// This links the contributors' tools, which import the release's internal packages.
	"TestSlowFlagsOfGoRunAreUnderstood",
	// These install today's packages in another way, and then repeat the programs of other tests.
	"TestSlowTheReadmeInstallsAndRunsAsWritten",
	"TestQuickstartGoByCommit",
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)

// followPages lets the release's test/docs type the commands of the pages, run their blocks and
// compare the output.
func (c *checkout) followPages(t *testing.T) {
	skipped := slices.Clone(leftOut)
	for _, file := range proseFiles {
		for _, test := range testFunction.FindAllStringSubmatch(read(t, c.path("test/docs/"+file+"_test.go")), -1) {
			skipped = append(skipped, test[1])
		}
	}
	unchanged := slices.DeleteFunc(c.unchangedTests(t, "test/docs"), func(test string) bool { return slices.Contains(skipped, test) })
	t.Logf("%d tests are as today's", len(unchanged))
	atLeast(t, 60, len(unchanged)+c.goTest(t, append(skipped, unchanged...), "./test/docs"), "tests")
}

// followGoGuides does the same for the guides whose reader makes a Go module, and the one to embedding.
func (c *checkout) followGoGuides(t *testing.T) {
	unchanged := slices.DeleteFunc(c.unchangedTests(t, "test/newcomer"), func(test string) bool { return slices.Contains(leftOut, test) })
	t.Logf("%d tests are as today's", len(unchanged))
	atLeast(t, 6, len(unchanged)+c.goTest(t, slices.Concat(leftOut, unchanged), "./test/newcomer", "./embedded"), "tests")
}

// testGoExamples also compiles the examples that have no test.
func (c *checkout) testGoExamples(t *testing.T) {
	found, changed := 0, map[string]bool{}
	for file, text := range textsOf(t, c.release, ".go", "examples") {
		if example := exampleFolder.FindString(file); c.isUnchanged(t, example) {
			found += len(testFunction.FindAllString(text, -1))
		} else {
			changed["./"+example+"/..."] = true
		}
	}
	if len(changed) > 0 {
		found += c.goTest(t, nil, slices.Sorted(maps.Keys(changed))...)
	}
	atLeast(t, 20, found, "tests")
}

// goTest runs the release's tests of some packages, and returns how many have passed, without subtests.
func (c *checkout) goTest(t *testing.T, skipped []string, packages ...string) (passed int) {
	t.Helper()
	words := []string{"go", "test", "-json", "-count=1", "-vet=off", "-timeout=0", "-skip=^(" + strings.Join(skipped, "|") + ")$"}
	cmd := command(t, c.folder, append(words, packages...)...)
	var failures strings.Builder
	cmd.Stderr = &failures
	out, err := cmd.Output()
	printed := map[string]string{}
	for line := range bytes.Lines(out) {
		var event struct {
			Action, Package, ImportPath, Test, Output string
			Elapsed                                   float64
		}
		must(t, json.Unmarshal(line, &event))
		name := strings.TrimSpace(event.Package + event.ImportPath + " " + event.Test)
		printed[name] += event.Output
		switch {
		case event.Action == "fail", event.Action == "build-fail", event.Action == "skip" && event.Test != "":
			t.Errorf("the release's %s does not pass:\n%s", name, printed[name])
		case event.Action == "pass" && event.Test != "" && !strings.Contains(event.Test, "/"):
			t.Logf("%s: %.1f s", event.Test, event.Elapsed)
			passed++
		}
	}
	if err != nil {
		t.Errorf("mend today's code, or see steps_test.go: %v\n%s", err, &failures)
	}
	return passed
}
