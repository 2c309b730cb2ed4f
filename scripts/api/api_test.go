package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// sources are packages of one file each, by their import paths.
type sources map[string]string

func (s sources) Import(path string) (*types.Package, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, s[path], 0)
	if err != nil {
		return nil, err
	}
	return (&types.Config{Importer: s}).Check(path, files, []*ast.File{file}, nil)
}

var release = sources{
	"m":            `package m; import "m/internal/p"; type Address = p.Address; type Function struct{ Name string }; func Load() {}`,
	"m/internal/p": `package p; type Address struct{ ID string }; func (*Address) Reset() {}; func AddressOf() {}`,
}

func TestOnlyChangesThatBreakProgramsAreRefused(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{"Load", "Read", "Load: removed"},
		{"Name string", "Name string; headers []string", "Function: old is comparable, new is not"},
		{"ID string", "ID int", "Address.ID: changed"},
		{"Reset", "Clear", "(*Address).Reset: removed"},
		{"Name string", "Name, Path string", "<nil>"},
		{"AddressOf", "NewAddress", "<nil>"},
	} {
		changed := sources{}
		for path, text := range release {
			changed[path] = strings.ReplaceAll(text, c.from, c.to)
		}
		if got := fmt.Sprint(checkCompatible(release, changed, "m")); !strings.Contains(got, c.want) {
			t.Errorf("%q becomes %q: got %s, want %s", c.from, c.to, got, c.want)
		}
	}
}

func TestTheListHasExactlyTheExportedNames(t *testing.T) {
	pkg, err := release.Import("m")
	if err != nil {
		t.Fatal(err)
	}
	listed := strings.Fields("m.Address m.Address.ID m.Address.Reset m.Function m.Function.Name m.Load")
	if err := checkListed(exportedNames(pkg), listed); err != nil {
		t.Error(err)
	}
	listed[5] = "m.Read"
	if got := fmt.Sprint(checkListed(exportedNames(pkg), listed)); !strings.Contains(got, "m.Load is new") || !strings.Contains(got, "m.Read is gone") {
		t.Error(got)
	}
}
