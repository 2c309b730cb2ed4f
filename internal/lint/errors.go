package lint

import (
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/types"
	"io"
	"iter"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
)

// wrappedErrors wants %w for every error that goes into another error: a cause that is printed with %v or by its
// Error method is lost to errors.Is. The linter errorlint misses the Error method, a format that is
// joined from several strings, and an error behind a width of *.
func wrappedErrors(t *tree) []Problem {
	// Types are costly, so only the packages that can break the rule get them.
	calls := map[*pkg][]errorfCall{}
	t.each(production, func(p *pkg, f *file, n ast.Node) {
		if call, ok := n.(*ast.CallExpr); ok && len(call.Args) > 1 {
			if path, name := f.selected(call.Fun); path == "fmt" && name == "Errorf" {
				calls[p] = append(calls[p], errorfCall{f, call})
			}
		}
	})
	exports, err := exportData(t.root, importsOf(maps.Keys(calls)))
	if err != nil {
		return []Problem{{File: "go.mod", Text: err.Error()}}
	}
	lookup := func(path string) (io.ReadCloser, error) {
		if exports[path] == "" {
			return nil, fmt.Errorf("no compiled form of %s", path)
		}
		return os.Open(exports[path])
	}
	gc := importer.ForCompiler(t.fset, "gc", lookup)
	var problems []Problem
	for p, found := range calls {
		info := typesOf(t, p, found, gc)
		for _, call := range found {
			for _, cause := range lostCauses(call.syntax, info) {
				problems = append(problems, Problem{File: call.file.name, Line: t.line(cause.Pos()),
					Text: "an error goes into fmt.Errorf without %w: its cause is lost to errors.Is"})
			}
		}
	}
	return problems
}

// errorfCall is a call of fmt.Errorf that has arguments beside its format.
type errorfCall struct {
	file   *file
	syntax *ast.CallExpr
}

// lostCauses are the error arguments of a fmt.Errorf call that another verb than %w prints.
func lostCauses(call *ast.CallExpr, info *types.Info) []ast.Expr {
	format := info.Types[call.Args[0]].Value
	if format == nil || format.Kind() != constant.String {
		return nil
	}
	verbs := verbsOf(constant.StringVal(format))
	var lost []ast.Expr
	for i, argument := range call.Args[1:] {
		printed := i >= len(verbs) || verbs[i] == 'v' || verbs[i] == 's' || verbs[i] == 'q'
		if printed && isCause(argument, info) {
			lost = append(lost, argument)
		}
	}
	return lost
}

// verbsOf lists the verb of each argument in order. A star takes an argument too; explicit indexes are not used
// in this project.
func verbsOf(format string) []byte {
	var verbs []byte
	for i := 0; i < len(format); i++ {
		if format[i] != '%' {
			continue
		}
		for i++; i < len(format) && strings.IndexByte("+-# 0123456789.*", format[i]) >= 0; i++ {
			if format[i] == '*' {
				verbs = append(verbs, '*')
			}
		}
		if i < len(format) && format[i] != '%' {
			verbs = append(verbs, format[i])
		}
	}
	return verbs
}

var errorType = types.Universe.Lookup("error").Type().Underlying().(*types.Interface)

// isCause tells an error, and a call of an error's Error method, from other arguments.
func isCause(e ast.Expr, info *types.Info) bool {
	if call, ok := e.(*ast.CallExpr); ok {
		if selector, ok := call.Fun.(*ast.SelectorExpr); ok && selector.Sel.Name == "Error" && len(call.Args) == 0 {
			e = selector.X
		}
	}
	found := info.TypeOf(e)
	return found != nil && found != types.Typ[types.Invalid] && found != types.Typ[types.UntypedNil] &&
		types.Implements(found, errorType)
}

// typesOf checks the types of a package as far as it compiles; what does not is the compiler's to report.
// Of the bodies of functions it reads only those with one of the calls.
func typesOf(t *tree, p *pkg, calls []errorfCall, from types.Importer) *types.Info {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{}}
	var files []*ast.File
	for _, f := range p.files {
		if !f.test {
			files = append(files, withBodiesOf(calls, f.syntax))
		}
	}
	config := types.Config{Importer: from, Error: func(error) {}}
	if _, err := config.Check(path.Join(modulePath, p.dir), t.fset, files, info); err != nil {
		return info
	}
	return info
}

// withBodiesOf is a copy of a file in which only the functions with one of the calls have a body.
func withBodiesOf(calls []errorfCall, syntax *ast.File) *ast.File {
	short := *syntax
	short.Decls = slices.Clone(syntax.Decls)
	for i, d := range short.Decls {
		inside := func(c errorfCall) bool { return d.Pos() <= c.syntax.Pos() && c.syntax.Pos() < d.End() }
		if function, is := d.(*ast.FuncDecl); is && !slices.ContainsFunc(calls, inside) {
			head := *function
			head.Body = nil
			short.Decls[i] = &head
		}
	}
	return &short
}

// exportData asks the go command for the compiled form of packages, which it takes from the build
// cache or compiles. Each such file also describes all that its package uses of others.
func exportData(root string, packages []string) (map[string]string, error) {
	if len(packages) == 0 {
		return nil, nil
	}
	cmd := exec.Command("go", "list", "-e", "-export", "-f", "{{.ImportPath}} {{.Export}}")
	cmd.Dir, cmd.Args = root, append(cmd.Args, packages...)
	out, err := cmd.Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			return nil, fmt.Errorf("list the module's imports: %w: %s", err, exit.Stderr)
		}
		return nil, fmt.Errorf("list the module's imports: %w", err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		if name, file, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			exports[name] = file
		}
	}
	return exports, nil
}

// importsOf lists what some packages import outside their tests.
func importsOf(packages iter.Seq[*pkg]) []string {
	paths := map[string]bool{}
	for p := range packages {
		for _, f := range p.files {
			if f.test {
				continue
			}
			for _, spec := range f.syntax.Imports {
				paths[strings.Trim(spec.Path.Value, `"`)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(paths))
}
