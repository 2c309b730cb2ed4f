package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/tiers"
)

// The tests of this file hold test/slow.txt against the tests of this checkout.

const root = "../.."

// A goTest is a test, an example or a fuzz target.
type goTest struct {
	folder, name string
	notRaced     bool // its file is not built with the race detector
}

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Example|Fuzz)\w*)\(`)

func checkout(t *testing.T) (r runner, tests []goTest) {
	t.Helper()
	r, err := newRunner(root)
	must(t, err)
	for _, p := range r.packages {
		files, err := filepath.Glob(filepath.Join(root, p.folder, "*_test.go"))
		must(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			must(t, err)
			for _, found := range testFunction.FindAllStringSubmatch(string(text), -1) {
				tests = append(tests, goTest{p.folder, found[1], strings.HasPrefix(string(text), "//go:build !race")})
			}
		}
	}
	if len(tests) < 3000 {
		t.Fatalf("only %d tests were found", len(tests))
	}
	return r, tests
}

var compiled = map[string]*regexp.Regexp{}

// names says whether a test of the table, without subtests, stands for a name.
func names(test, name string) bool {
	if compiled[test] == nil {
		compiled[test] = regexp.MustCompile("^" + test + "$")
	}
	return compiled[test].MatchString(name)
}

// tiersOf applies the table's rule directly, without plan.
func tiersOf(t *testing.T, table tiers.Table, test goTest) []string {
	t.Helper()
	lines := slices.DeleteFunc(table.OfTests(test.folder), func(l tiers.Line) bool { return !names(l.Test, test.name) })
	if len(lines) > 1 {
		t.Errorf("%s: lines %d and %d both name %s", tiers.File, lines[0].Number, lines[1].Number, test.name)
	}
	if len(lines) > 0 {
		return lines[0].Tiers
	}
	return table.OfPackage(test.folder)
}

// runsIn counts the commands that run the test.
func (test goTest) runsIn(commands []*command) (times int) {
	named := func(written string) bool { return names(written, test.name) }
	for _, c := range commands {
		if slices.Contains(c.folders, test.folder) && (c.whole || slices.ContainsFunc(c.run, named)) && !slices.ContainsFunc(c.skip, named) {
			times++
		}
	}
	return times
}

func TestEachTestRunsOnceInItsTiersAndInNoOther(t *testing.T) {
	r, tests := checkout(t)
	plans := map[string][]*command{}
	for _, tier := range allTiers {
		plans[tier.name] = plan(r.table, tier, r.packages)
	}
	for _, test := range tests {
		var got []string
		for tier, commands := range plans {
			got = append(got, slices.Repeat([]string{tier}, test.runsIn(commands))...)
		}
		slices.Sort(got)
		if want := slices.Sorted(slices.Values(tiersOf(t, r.table, test))); !slices.Equal(got, want) {
			t.Errorf("%s of %s runs in %v, want %v: does %s name such a test of another package?", test.name, test.folder, got, want, tiers.File)
		}
	}
}

func TestCIRunsEachTest(t *testing.T) {
	r, tests := checkout(t)
	for _, test := range tests {
		runs := func(name string) bool {
			tier, _ := findTier(name)
			return slices.Contains(ciTiers, name) && !(tier.race && test.notRaced)
		}
		if has := tiersOf(t, r.table, test); !slices.ContainsFunc(has, runs) {
			t.Errorf("no tier of CI runs %s of %s, which has %v in %s", test.name, test.folder, has, tiers.File)
		}
	}
	for _, line := range r.table.Lines { // for those of subtests
		if !slices.ContainsFunc(line.Tiers, func(name string) bool { return slices.Contains(ciTiers, name) }) {
			t.Errorf("%s:%d: no tier of CI runs this line", tiers.File, line.Number)
		}
	}
}

// TestEachLineNamesATest notices a slow test that was renamed, and so has come back into make test.
func TestEachLineNamesATest(t *testing.T) {
	r, tests := checkout(t)
	for _, line := range r.table.Lines {
		first, _, _ := strings.Cut(line.Test, "/")
		if !slices.ContainsFunc(tests, func(test goTest) bool { return line.Covers(test.folder) && (first == "" || names(first, test.name)) }) {
			t.Errorf("%s:%d names no test", tiers.File, line.Number)
		}
	}
	for _, beginning := range r.table.SlowPython {
		file, name, _ := strings.Cut(beginning, "::")
		name, _, _ = strings.Cut(name, "[")
		if text, err := os.ReadFile(filepath.Join(root, "python", file)); err != nil || !strings.Contains(string(text), "def "+name) {
			t.Errorf("%s has python/%s, which names no test", tiers.File, beginning)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
