package main

import (
	"errors"
	"fmt"
	"go/types"
	"regexp"
	"strings"

	"golang.org/x/exp/apidiff"
)

// checkCompatible returns an error for each change of a package that can break a program of the release.
func checkCompatible(released, current types.Importer, path string) error {
	pkg, err := released.Import(path)
	if err != nil {
		return err
	}
	problems := []error{compare(released, current, path, regexp.MustCompile(""))}
	// Of a type from another package, apidiff compares only the name. But an alias makes the fields and methods of an internal type public.
	for _, name := range pkg.Scope().Names() {
		alias, is := pkg.Scope().Lookup(name).(*types.TypeName)
		if !is || !alias.Exported() {
			continue
		}
		named, is := types.Unalias(alias.Type()).(*types.Named)
		if is && named.Obj().Pkg() != nil && strings.Contains(named.Obj().Pkg().Path(), "/internal/") {
			aboutType := regexp.MustCompile(`^(\(\*|[^:]*, method set of \*?)?` + named.Obj().Name() + `\b`)
			problems = append(problems, compare(released, current, named.Obj().Pkg().Path(), aboutType))
		}
	}
	return errors.Join(problems...)
}

// compare returns the incompatible changes of a package whose messages match.
func compare(released, current types.Importer, path string, only *regexp.Regexp) error {
	before, err := released.Import(path)
	if err != nil {
		return err
	}
	after, err := current.Import(path)
	if err != nil {
		return err
	}
	var problems []error
	for _, change := range apidiff.Changes(before, after).Changes {
		if !change.Compatible && only.MatchString(change.Message) {
			problems = append(problems, fmt.Errorf("%s breaks programs of the last release: %s", strings.TrimPrefix(path, prefix), change.Message))
		}
	}
	return errors.Join(problems...)
}
