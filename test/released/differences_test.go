package released

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// An outcome is what has come of running a suite.
type outcome struct {
	failures []string // each begins with the name of a test
	log      string
}

var differenceLine = regexp.MustCompile(`^(\S+) (.+) \| (?:wrong result|reworded advice|private name): \S`)

// listed returns the tests of a suite that differences.txt names.
func listed(t *testing.T, suite string) (tests []string) {
	t.Helper()
	text, err := os.ReadFile("differences.txt")
	must(t, err)
	suites := slices.Concat([]string{"python", "mypy", "rehearse"}, clientSuites, goPackages)
	for line := range strings.Lines(string(text)) {
		if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			continue
		}
		parts := differenceLine.FindStringSubmatch(line)
		if parts == nil || !slices.Contains(suites, parts[1]) {
			t.Fatalf("differences.txt has %q, want one of the suites %q, a test, and a reason that the file allows", line, suites)
		}
		if parts[1] == suite {
			tests = append(tests, parts[2])
		}
	}
	return tests
}

// includes reports whether a failure is of the test, or of a part of that test.
func includes(test, failure string) bool {
	rest, found := strings.CutPrefix(failure, test)
	return found && (rest == "" || strings.ContainsAny(rest[:1], " :/["))
}

// problems compares the failures with the tests that must fail.
func (o outcome) problems(mustFail []string) (problems []string) {
	for _, failure := range o.failures {
		if !slices.ContainsFunc(mustFail, func(test string) bool { return includes(test, failure) }) {
			problems = append(problems, failure)
		}
	}
	for _, test := range mustFail {
		if !slices.ContainsFunc(o.failures, func(failure string) bool { return includes(test, failure) }) {
			problems = append(problems, test+" is listed, but does not fail")
		}
	}
	return problems
}

func (o outcome) check(t *testing.T, suite string) {
	t.Helper()
	if problems := o.problems(listed(t, suite)); problems != nil {
		t.Errorf("%s\ntoday's code differs from the release: mend it, or see test/released/differences.txt:\n%s %s",
			o.log, suite, strings.Join(problems, "\n"+suite+" "))
	}
}

func TestOnlyListedTestsMayFailAndTheyMust(t *testing.T) {
	o := outcome{failures: []string{"a.py::test_one[1] - why", "a.py::test_one_more", "b.py::test_two", "TestA/part", "TestAB"}}
	got := fmt.Sprintf("%q", o.problems([]string{"a.py::test_one", "b.py", "TestA", "TestC"}))
	if want := `["a.py::test_one_more" "TestAB" "TestC is listed, but does not fail"]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
