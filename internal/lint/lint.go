// Package lint holds the project's rules about its own code and checks them, so that a breach fails the tests.
//
// The rules are docs/internals/architecture.md in a form that a machine reads: which package may import which, who opens
// clients, starts goroutines or reads the clock. Rules that golangci-lint checks as strictly are in .golangci.yml.
// A rule that no longer fits is changed here, in the same commit as the code that needs it.
package lint

import (
	"cmp"
	"fmt"
	"slices"
)

// Problem is one breach of one rule.
type Problem struct {
	// File is relative to the module's root.
	File string
	// Line is 0 for a breach of the whole file or package.
	Line int
	// Rule is the name of the rule, as in Rules.
	Rule string
	// Text says what is wrong and what to do.
	Text string
}

// String is file:line: text (rule), which editors and CI turn into links.
func (p Problem) String() string {
	if p.Line == 0 {
		return fmt.Sprintf("%s: %s (%s)", p.File, p.Text, p.Rule)
	}
	return fmt.Sprintf("%s:%d: %s (%s)", p.File, p.Line, p.Text, p.Rule)
}

// rule is one check over the whole tree.
type rule struct {
	name  string
	check func(*tree) []Problem
}

var rules = []rule{
	{"arrows", arrows},
	{"outside", outside},
	{"clients", clients},
	{"own-variables", ownVariables},
	{"pure-task", pureTask},
	{"goroutines", goroutines},
	{"narrow-interfaces", narrowInterfaces},
	{"small-types", smallTypes},
	{"small-loop", smallLoop},
	{"nesting", nesting},
	{"if-headers", ifHeaders},
	{"package-names", packageNames},
	{"package-docs", packageDocs},
	{"wrapped-errors", wrappedErrors},
	{"own-sentences", ownSentences},
	{"leftovers", leftovers},
	{"real-time", realTime},
}

// Rules lists the names of all rules.
func Rules() []string {
	var names []string
	for _, r := range rules {
		names = append(names, r.name)
	}
	return names
}

// Check reads the module at root and returns every breach of every rule, in the order of files and lines.
func Check(root string) ([]Problem, error) {
	t, err := load(root)
	if err != nil {
		return nil, err
	}
	return check(t), nil
}

func check(t *tree) []Problem {
	var all []Problem
	for _, r := range rules {
		for _, p := range r.check(t) {
			p.Rule = r.name
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Text, b.Text))
	})
	return slices.Compact(all)
}
