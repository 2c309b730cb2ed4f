package plan

import (
	"fmt"
	"slices"
	"strings"
)

// StoredNames has the names of the functions, under which their states are stored.
type StoredNames []string

// StoredNames returns those of this code, sorted.
func (a *App) StoredNames() (names StoredNames) {
	for _, f := range a.Functions {
		names = append(names, string(f.Name))
	}
	slices.Sort(names)
	return names
}

// Renamed returns a warning if newer code lacks a name and has a new one. Code that only lacks a
// name has removed it.
func (old StoredNames) Renamed(newer StoredNames) []string {
	gone := slices.DeleteFunc(slices.Clone(old), func(name string) bool { return slices.Contains(newer, name) })
	added := slices.DeleteFunc(slices.Clone(newer), func(name string) bool { return slices.Contains(old, name) })
	if len(gone) == 0 || len(added) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the new code has the function %s, and no longer %s: if that is a new name, write the old one again, "+
		"because what is stored under it is not read any more", strings.Join(added, ", "), strings.Join(gone, ", "))}
}
