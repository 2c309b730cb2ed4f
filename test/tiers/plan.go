package main

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/test/harness/tiers"
)

// A tier is a set of tests with the same needs. test/slow.txt says which tests belong to it.
type tier struct {
	name     string
	race     bool   // runs under the race detector
	brokers  string // those of test/e2e
	commands int    // how many commands of go test run at once
	packages int    // how many packages a command runs at once; 0 leaves that to Go
}

// allTiers has two commands at once where one of them starts programs, and so often waits.
var allTiers = []tier{
	{name: "test", brokers: "embedded", commands: 2},
	{name: "race", race: true, commands: 1},
	{name: "programs", brokers: "embedded", commands: 2},
	{name: "kafka", brokers: "4.4.0,4.1.0,3.9.1", commands: 2, packages: 1},
	{name: "sdks", commands: 1},
	{name: "deploy", commands: 1},
	{name: "race-slow", race: true, commands: 1},
}

// e2e is the one package that takes the flag -brokers, so it gets commands of its own.
const e2e = "test/e2e"

// longest are the folders whose packages begin first, so that no core is idle at the end.
var longest = []string{"internal/worker/scenario", "internal/worker/sim"}

// A testPackage is a folder with Go tests. Both paths are from the top of the checkout.
type testPackage struct {
	folder string
	module string // the folder of its go.mod
}

// isEngine says whether a package is part of the product. Its tests run on the virtual clock, and
// Go's cache may have their results. Other tests start programs, of which that cache knows nothing.
func (p testPackage) isEngine() bool {
	return p.module == "." && !within(p.folder, "test", "examples")
}

func within(folder string, parents ...string) bool {
	return slices.ContainsFunc(parents, func(parent string) bool { return folder == parent || strings.HasPrefix(folder, parent+"/") })
}

// findPackages finds the packages with tests in all Go modules of a checkout.
func findPackages(checkout fs.FS) (found []testPackage, err error) {
	err = fs.WalkDir(checkout, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		base := entry.Name()
		if name != "." && entry.IsDir() && (base == "testdata" || base == "node_modules" || strings.ContainsAny(base[:1], "._") || within(name, "bin", "dist")) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(base, "_test.go") {
			return nil
		}
		p := testPackage{folder: path.Dir(name), module: path.Dir(name)}
		for ; p.module != "."; p.module = path.Dir(p.module) {
			if _, err := fs.Stat(checkout, p.module+"/go.mod"); err == nil {
				break
			}
		}
		if !slices.Contains(found, p) {
			found = append(found, p)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("look for tests: %w", err)
	}
	return found, nil
}

// A command is one call of go test.
type command struct {
	kind
	folders   []string
	run, skip []string // tests, as the table writes them
}

// kind is what the packages of one command have in common.
type kind struct {
	module      string
	engine, e2e bool
	whole       bool // all tests run unless they are skipped; otherwise only those of run do
}

// plan returns the commands that run a tier's tests of some packages. Packages share a command
// where they can, because Go then compiles, links and runs them side by side. So a pattern also
// meets the tests of other packages; a test of this package proves that it matches none there.
func plan(table tiers.Table, t tier, packages []testPackage) (commands []*command) {
	add := func(p testPackage, whole bool, run, skip []string) {
		k := kind{module: p.module, engine: p.isEngine(), e2e: p.folder == e2e, whole: whole}
		i := slices.IndexFunc(commands, func(c *command) bool { return c.kind == k })
		if i < 0 {
			i, commands = len(commands), append(commands, &command{kind: k})
		}
		c := commands[i]
		c.folders, c.run, c.skip = append(c.folders, p.folder), append(c.run, run...), append(c.skip, skip...)
		if within(p.folder, longest...) {
			c.folders = append([]string{p.folder}, c.folders[:len(c.folders)-1]...)
		}
	}
	for _, p := range packages {
		whole := slices.Contains(table.OfPackage(p.folder), t.name)
		var wanted, unwanted []string
		for _, line := range table.OfTests(p.folder) {
			if slices.Contains(line.Tiers, t.name) {
				wanted = append(wanted, line.Test)
			} else {
				unwanted = append(unwanted, line.Test)
			}
		}
		if whole {
			add(p, true, nil, unwanted)
			wanted = subtestsOf(unwanted, wanted) // the others run with the package
		}
		if len(wanted) > 0 {
			add(p, false, wanted, subtestsOf(wanted, unwanted))
		}
	}
	slices.SortStableFunc(commands, func(a, b *command) int { return cmp.Compare(a.turn(), b.turn()) })
	return commands
}

// subtestsOf returns those of the tests that are subtests of one of the parents.
func subtestsOf(parents, tests []string) []string {
	return slices.DeleteFunc(slices.Clone(tests), func(test string) bool { return !within(path.Dir(test), parents...) })
}

// turn puts the long commands of a tier first.
func (c *command) turn() int {
	switch {
	case c.e2e:
		return 0
	case c.whole:
		return 1
	}
	return 2
}

// arguments are those of go test that choose the tests, and say how they are built.
func (c *command) arguments(t tier) (arguments []string) {
	if c.engine {
		// The Kafka client needs this tag on the virtual clock. No program is built with it.
		arguments = append(arguments, "-tags=synctests")
	} else {
		arguments = append(arguments, "-count=1")
	}
	if t.race {
		arguments = append(arguments, "-race")
	}
	if t.packages > 0 {
		arguments = append(arguments, fmt.Sprint("-p=", t.packages))
	}
	if !c.whole {
		arguments = append(arguments, "-run="+pattern(c.run))
	}
	if len(c.skip) > 0 {
		arguments = append(arguments, "-skip="+pattern(c.skip))
	}
	for _, folder := range c.folders {
		arguments = append(arguments, "./"+strings.TrimPrefix(folder+"/", c.module+"/"))
	}
	if c.e2e {
		arguments = append(arguments, "-args", "-brokers="+t.brokers)
	}
	return arguments
}

// pattern matches whole names, so that TestCrash does not stand for TestCrashOfAnEmbeddedProgram.
func pattern(tests []string) string {
	return "^" + strings.ReplaceAll(strings.Join(tests, "$|^"), "/", "$/^") + "$"
}
