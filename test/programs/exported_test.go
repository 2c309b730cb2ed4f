package programs

import (
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// TestNothingThatProgramsCouldNameIsGone compares the declarations: each exported name of a release is still there, with the same type.
func TestNothingThatProgramsCouldNameIsGone(t *testing.T) {
	for _, folder := range public {
		now := exported(t, filesToday(t, folder).ofPackage(folder))
		for _, release := range process.Releases {
			t.Run(folder+" of "+release, func(t *testing.T) { compare(t, exported(t, filesOf(t, release).ofPackage(folder)), now) })
		}
	}
}

// TestAliasesKeepTheirFieldsAndMethods does the same for the internal declarations that programs reach through aliases.
func TestAliasesKeepTheirFieldsAndMethods(t *testing.T) {
	for _, folder := range deprecated {
		inside := "internal/" + folder
		aliases, now := exported(t, filesToday(t, folder).ofPackage(folder)), exported(t, filesToday(t, inside).ofPackage(inside))
		for _, release := range process.Releases {
			if folder == "wording" && release == process.FirstRelease {
				continue // it has no such package
			}
			then := exported(t, filesOf(t, release).ofPackage(folder))
			if moved := exported(t, filesOf(t, release).ofPackage(inside)); len(moved) > 0 {
				requireAliases(t, folder+" of "+release, then, aliases)
				then = moved
			}
			maps.DeleteFunc(then, func(name, _ string) bool {
				of, _, _ := strings.Cut(name, ".")
				return aliases[of] == ""
			})
			t.Run(folder+" of "+release, func(t *testing.T) { compare(t, then, now) })
		}
	}
}

func requireAliases(t *testing.T, where string, then, now names) {
	t.Helper()
	for name := range then {
		if now[name] == "" {
			t.Errorf("the alias %s in %s is gone", name, where)
		}
	}
}

func compare(t *testing.T, then, now names) {
	t.Helper()
	if len(then) < 15 {
		t.Errorf("%d names were exported, want 15 or more", len(then))
	}
	for name, kind := range then {
		if now[name] != kind {
			t.Errorf("%s was %q, and is %q", name, kind, now[name])
		}
	}
	for name, kind := range now {
		if of, method, is := strings.Cut(name, " requires "); is && then[name] == "" && then[of] != "" {
			t.Errorf("interface %s has a new method %s %s, which types of users lack", of, method, kind)
		}
	}
}

// exported has the type of each exported name, also of fields, of methods, and of what an interface requires.
func exported(t *testing.T, sources files) names {
	t.Helper()
	all := names{}
	for _, source := range sources {
		f, err := parser.ParseFile(token.NewFileSet(), "", source, 0)
		must(t, err)
		for _, d := range f.Decls {
			all.add(d)
		}
	}
	return all
}

type names map[string]string

func (n names) add(d ast.Decl) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		n.function(d)
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			n.declared(d.Tok, spec)
		}
	}
}

func (n names) function(d *ast.FuncDecl) {
	name := d.Name.Name
	if d.Recv != nil {
		of := d.Recv.List[0].Type
		if p, is := of.(*ast.StarExpr); is {
			of = p.X
		}
		if g, is := of.(*ast.IndexExpr); is {
			of = g.X
		}
		if g, is := of.(*ast.IndexListExpr); is {
			of = g.X
		}
		receiver := text(of)
		if !ast.IsExported(receiver) {
			return
		}
		name = receiver + "." + name
	}
	if d.Name.IsExported() {
		n[name] = signature(d.Type)
	}
}

func (n names) declared(kind token.Token, spec ast.Spec) {
	switch s := spec.(type) {
	case *ast.ValueSpec:
		for _, name := range s.Names {
			if name.IsExported() {
				n[name.Name] = kind.String() + " " + text(s.Type)
			}
		}
	case *ast.TypeSpec:
		if !s.Name.IsExported() {
			return
		}
		switch of := s.Type.(type) {
		case *ast.StructType:
			n[s.Name.Name] = "struct"
			n.members(s.Name.Name+".", of.Fields)
		case *ast.InterfaceType:
			n[s.Name.Name] = "interface"
			n.members(s.Name.Name+" requires ", of.Methods)
		case *ast.SelectorExpr: // of a package inside, whose name programs never saw
			n[s.Name.Name] = of.Sel.Name
		default:
			n[s.Name.Name] = text(of)
		}
	}
}

func (n names) members(of string, list *ast.FieldList) {
	for _, field := range list.List {
		kind := text(field.Type)
		if f, is := field.Type.(*ast.FuncType); is {
			kind = signature(f)
		}
		for _, name := range field.Names {
			if name.IsExported() {
				n[of+name.Name] = kind
			}
		}
		if len(field.Names) == 0 {
			n[of+kind] = "embedded"
		}
	}
}

// signature is a function's type without the names of its parameters.
func signature(f *ast.FuncType) string {
	kinds := func(list *ast.FieldList) string {
		var all []string
		if list == nil {
			return ""
		}
		for _, field := range list.List {
			all = append(all, slices.Repeat([]string{text(field.Type)}, max(1, len(field.Names)))...)
		}
		return strings.Join(all, ", ")
	}
	return "func[" + kinds(f.TypeParams) + "](" + kinds(f.Params) + ") (" + kinds(f.Results) + ")"
}

// qualifier is left out of types, because protocol.TypeName and module's TypeName are the same type.
var qualifier = regexp.MustCompile(`\b(` + strings.Join(deprecated, "|") + `)\.`)

func text(node ast.Expr) string {
	if node == nil {
		return ""
	}
	var b strings.Builder
	if err := printer.Fprint(&b, token.NewFileSet(), node); err != nil {
		panic(err)
	}
	return qualifier.ReplaceAllString(b.String(), "")
}
