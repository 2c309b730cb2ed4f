package main

import (
	"errors"
	"fmt"
	"go/types"
	"slices"
)

// exportedNames returns the exported names of a package, with the fields and methods of its types, sorted.
func exportedNames(pkg *types.Package) (names []string) {
	for _, name := range pkg.Scope().Names() {
		object := pkg.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}
		names = append(names, pkg.Name()+"."+name)
		if _, isType := object.(*types.TypeName); !isType {
			continue
		}
		for _, member := range members(object.Type()) {
			if member.Exported() {
				names = append(names, pkg.Name()+"."+name+"."+member.Name())
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// members returns the methods and fields of a type, also the fields of a private struct that it embeds.
func members(t types.Type) (all []types.Object) {
	for _, receiver := range []types.Type{t, types.NewPointer(t)} {
		for method := range types.NewMethodSet(receiver).Methods() {
			all = append(all, method.Obj())
		}
	}
	if s, is := t.Underlying().(*types.Struct); is {
		for field := range s.Fields() {
			all = append(all, field)
			if field.Embedded() && !field.Exported() {
				all = append(all, members(field.Type())...)
			}
		}
	}
	return all
}

// checkListed returns an error for each name that is only exported, or only listed.
func checkListed(exported, listed []string) error {
	var problems []error
	for _, name := range exported {
		if !slices.Contains(listed, name) {
			problems = append(problems, fmt.Errorf("%s is new: if programs need it, add it to %s, and else move it below internal/", name, namesFile))
		}
	}
	for _, name := range listed {
		if !slices.Contains(exported, name) {
			problems = append(problems, fmt.Errorf("%s is gone: if no release has it, remove it from %s", name, namesFile))
		}
	}
	return errors.Join(problems...)
}
