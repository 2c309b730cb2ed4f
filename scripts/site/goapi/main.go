// Command goapi writes the site's pages of the Go API: one Markdown file for each public package in
// and below sf. It takes the top folder of the repository, and the folder for the pages.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const module = "github.com/statefun-kafka/statefun-kafka/"

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: goapi REPOSITORY FOLDER")
		os.Exit(2)
	}
	if err := writePages(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "goapi:", err)
		os.Exit(1)
	}
}

func writePages(repository, target string) error {
	target, err := filepath.Abs(target)
	if err := errors.Join(err, os.Chdir(repository)); err != nil {
		return err
	}
	packages, err := publicPackages()
	if err != nil {
		return err
	}
	// The first round only finds the anchors, to which the comments of the second one link.
	anchors := map[string]bool{}
	for _, pkg := range slices.Concat(packages, packages) {
		text, err := pageOf(pkg, anchors)
		if err := errors.Join(err, os.WriteFile(filepath.Join(target, pkg.Name+".md"), text, 0o644)); err != nil {
			return err
		}
	}
	return nil
}

func publicPackages() (packages []source, err error) {
	err = filepath.WalkDir("sf", func(folder string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		if entry.Name() == "internal" || entry.Name() == "testdata" {
			return fs.SkipDir
		}
		pkg, err := readPackage(filepath.ToSlash(folder))
		packages = append(packages, pkg)
		return err
	})
	return packages, err
}

// files has the positions of all packages, because a page also shows the types behind its aliases.
var files = token.NewFileSet()

// A source is the documentation of a package, with the folders of the module's packages that it imports, by their names.
type source struct {
	*doc.Package
	imports map[string]string
}

func readPackage(folder string) (source, error) {
	listed, err := build.ImportDir(folder, 0)
	if err != nil {
		return source{}, err
	}
	var parsed []*ast.File
	var failures error
	for _, name := range slices.Concat(listed.GoFiles, listed.XTestGoFiles) {
		file, err := parser.ParseFile(files, filepath.Join(folder, name), nil, parser.ParseComments)
		parsed, failures = append(parsed, file), errors.Join(failures, err)
	}
	if failures != nil {
		return source{}, failures
	}
	imports := map[string]string{}
	for _, imported := range listed.Imports {
		if own, err := filepath.Rel(module, imported); err == nil && filepath.IsLocal(own) {
			imports[path.Base(imported)] = own
		}
	}
	pkg, err := doc.NewFromFiles(files, parsed, module+folder)
	if err != nil {
		return source{}, err
	}
	pkg.Funcs = slices.DeleteFunc(pkg.Funcs, mayChange)
	for _, t := range pkg.Types {
		t.Funcs = slices.DeleteFunc(t.Funcs, mayChange)
	}
	return source{pkg, imports}, nil
}

// mayChange reports whether a function is exported only for another package of the module. The site
// leaves it out, because programs may rely on each name that the manual shows.
func mayChange(f *doc.Func) bool { return strings.HasSuffix(f.Doc, "; may change.\n") }

// aliased returns the type of another package of the module for which an alias stands, or nil.
// Readers need its fields and methods, and the site has no page for that package.
func (s source) aliased(t *doc.Type) (*doc.Type, error) {
	spec := t.Decl.Specs[0].(*ast.TypeSpec)
	target := spec.Type
	switch generic := target.(type) {
	case *ast.IndexExpr:
		target = generic.X
	case *ast.IndexListExpr:
		target = generic.X
	}
	name, qualified := target.(*ast.SelectorExpr)
	if !spec.Assign.IsValid() || !qualified || s.imports[fmt.Sprint(name.X)] == "" {
		return nil, nil
	}
	other, err := readPackage(s.imports[fmt.Sprint(name.X)])
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(other.Types, func(t *doc.Type) bool { return t.Name == name.Sel.Name })
	if at < 0 {
		return nil, fmt.Errorf("%s.%s stands for %s.%s, which was not found", s.Name, t.Name, other.Name, name.Sel.Name)
	}
	return other.Types[at], nil
}
