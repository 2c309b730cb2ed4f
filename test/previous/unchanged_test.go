package previous

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Today's test/docs and the tests of the examples run today's files. So what is the same in the
// checkout, byte for byte, need not run a second time. In doubt, a test runs.

// isUnchanged reports whether a file of the checkout, or each file below a folder, is as today's.
func (c *checkout) isUnchanged(t *testing.T, path string) bool {
	t.Helper()
	// The checkout itself gets further files while its tests run.
	return !slices.ContainsFunc(filesBelow(t, c.release, path), func(file string) bool {
		today, missing := os.ReadFile(filepath.Join(root, file))
		released, err := os.ReadFile(c.path(file))
		return missing != nil || err != nil || !bytes.Equal(today, released)
	})
}

// A declaration is a function, constant or variable of a package's tests. Methods are left out: they
// only do what a test tells them.
type declaration struct {
	source         string
	names, strings []string // that it uses
}

func declarationsIn(t *testing.T, folder string) map[string]declaration {
	t.Helper()
	all := map[string]declaration{}
	files, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	must(t, err)
	for _, path := range files {
		source, positions := read(t, path), token.NewFileSet()
		file, err := parser.ParseFile(positions, path, source, parser.SkipObjectResolution)
		must(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			var names []*ast.Ident
			switch n := n.(type) {
			case *ast.File, *ast.GenDecl:
				return true
			case *ast.ValueSpec:
				names = n.Names
			case *ast.FuncDecl:
				if n.Recv == nil {
					names = append(names, n.Name)
				}
			}
			for _, name := range names {
				all[name.Name] = declarationOf(n, source[positions.Position(n.Pos()).Offset:positions.Position(n.End()).Offset])
			}
			return false
		})
	}
	return all
}

func declarationOf(node ast.Node, source string) declaration {
	d := declaration{source: source}
	ast.Inspect(node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			d.names = append(d.names, n.Name)
		case *ast.BasicLit:
			if text, err := strconv.Unquote(n.Value); err == nil {
				d.strings = append(d.strings, text)
			}
		}
		return true
	})
	return d
}

// unchangedTests returns the tests of a package that exist today too, and that name only pages and
// examples which are as today's.
func (c *checkout) unchangedTests(t *testing.T, folder string) (tests []string) {
	t.Helper()
	released, today := declarationsIn(t, c.path(folder)), declarationsIn(t, filepath.Join(root, folder))
	for test := range released {
		if !strings.HasPrefix(test, "Test") || test == "TestMain" {
			continue
		}
		isSame := true
		var inputs []string
		for _, name := range usedBy(test, released) {
			isSame = isSame && released[name].source == today[name].source && name != readsAllPages
			if !slices.Contains(offerAll, name) {
				inputs = append(inputs, c.inputsIn(t, released[name].strings)...)
			}
		}
		if isSame && len(inputs) > 0 && !slices.ContainsFunc(inputs, func(path string) bool { return !c.isUnchanged(t, path) }) {
			tests = append(tests, test)
		}
	}
	return tests
}

// usedBy returns a test and the declarations that it leads to, except by way of offerAll.
func usedBy(test string, all map[string]declaration) []string {
	used := []string{test}
	for i := 0; i < len(used); i++ {
		if slices.Contains(offerAll, used[i]) {
			continue
		}
		for _, name := range all[used[i]].names {
			if _, isDeclared := all[name]; isDeclared && !slices.Contains(used, name) {
				used = append(used, name)
			}
		}
	}
	return used
}

// readsAllPages is the function by which a test of test/docs gets pages that it does not name.
const readsAllPages = "manual"

// offerAll are the functions of test/docs that have all pages or examples at hand, of which a test uses
// only those that it or its pages name.
var offerAll = []string{"find", "newReader"}

var exampleFolder = regexp.MustCompile(`examples/[\w-]+`)

// inputsIn returns the files and examples that some strings of a test name, and the examples that those files name.
func (c *checkout) inputsIn(t *testing.T, texts []string) (paths []string) {
	t.Helper()
	exists := func(path string, asFolder bool) bool {
		info, err := os.Stat(filepath.Join(c.release, path))
		return err == nil && info.IsDir() == asFolder && filepath.IsLocal(path) && isFromRelease(path)
	}
	for _, text := range texts {
		for _, file := range []string{text, "docs/" + text + ".md"} {
			if exists(file, false) {
				paths, text = append(paths, file), text+"\n"+read(t, filepath.Join(c.release, file))
			}
		}
		paths = append(paths, slices.DeleteFunc(exampleFolder.FindAllString(text, -1), func(folder string) bool { return !exists(folder, true) })...)
	}
	return paths
}

func TestOnlyATestWhoseCodeAndPagesAreTodaysIsLeftOut(t *testing.T) {
	const test, code, page = "TestSlowTheGuideToMapsRunsAsWritten", "test/docs/maps_test.go", "docs/write/maps.md"
	for changed, want := range map[string]bool{"": true, "docs/write/state.md": true, page: false, code: false} {
		c := &checkout{folder: t.TempDir(), release: root}
		for _, folder := range []string{"README.md", "docs", "examples", "test/docs"} {
			for _, file := range filesBelow(t, root, folder) {
				must(t, copyFile(filepath.Join(root, file), c.path(file)))
			}
		}
		if changed != "" {
			write(t, c.path(changed), strings.ReplaceAll(read(t, c.path(changed)), "## ", "## Old: "))
		}
		if got := slices.Contains(c.unchangedTests(t, "test/docs"), test); got != want {
			t.Errorf("with a change of %q, %s is left out: %t", changed, test, got)
		}
	}
}
