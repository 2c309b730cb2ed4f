package lint

import (
	"fmt"
	"slices"
	"strings"
)

// forbiddenNames say nothing about what is inside.
var forbiddenNames = []string{
	"util", "utils", "common", "types", "helper", "helpers", "base", "misc", "shared", "lib", "pkg", "core", "models",
	"manager", "handler", "processor", "engine", "service", "data", "info", "item", "impl", "context", "metrics",
}

// packageNames refuses names that a stranger could not guess the content from.
func packageNames(t *tree) []Problem {
	var problems []Problem
	for _, p := range t.packages {
		for _, part := range append(strings.Split(p.dir, "/"), p.name) {
			if slices.Contains(forbiddenNames, part) {
				problems = append(problems, Problem{File: p.dir,
					Text: fmt.Sprintf("the name %q says nothing: name the package by the one thing it does", part)})
				break
			}
		}
	}
	return problems
}

// packageDocs asks every package for a comment whose first sentence is the package's job.
func packageDocs(t *tree) []Problem {
	var problems []Problem
	for _, p := range t.packages {
		opening := "Package " + p.name + " "
		if p.name == "main" {
			opening = "Command "
		}
		documented := slices.ContainsFunc(p.files, func(f *file) bool {
			return f.syntax.Doc != nil && strings.HasPrefix(f.syntax.Doc.Text(), opening)
		})
		if !documented {
			problems = append(problems, Problem{File: p.dir,
				Text: fmt.Sprintf("has no package comment that begins with %q", strings.TrimSpace(opening))})
		}
	}
	return problems
}
