package lint

import (
	"fmt"
	"go/ast"
	"strings"
)

// mostMethods bounds an interface of the worker's packages. Most of these interfaces lead back into the loop, and a package with a wide one can be
// neither understood nor tested without the whole worker.
const mostMethods = 10

// narrowInterfaces counts the methods of each interface in the worker's packages, including those of the module's interfaces that it embeds.
func narrowInterfaces(t *tree) []Problem {
	all := interfaces{}
	t.each(isEngine, func(p *pkg, f *file, n ast.Node) {
		if spec, ok := n.(*ast.TypeSpec); ok {
			if syntax, ok := spec.Type.(*ast.InterfaceType); ok {
				all[p.dir+"."+spec.Name.Name] = declaredInterface{p.dir, f, syntax}
			}
		}
	})
	var problems []Problem
	for name, one := range all {
		if n := all.methods(name, map[string]bool{}); n > mostMethods && within(one.dir, "internal/worker") {
			problems = append(problems, Problem{File: one.file.name, Line: t.line(one.syntax.Pos()), Text: fmt.Sprintf(
				"%s has %d methods, at most %d are allowed: give the package the values and the parts of the worker that it asks for", name, n, mostMethods)})
		}
	}
	return problems
}

// interfaces are the named interfaces of the module, by folder and name.
type interfaces map[string]declaredInterface

type declaredInterface struct {
	dir    string
	file   *file
	syntax *ast.InterfaceType
}

// methods counts the methods of an interface. An interface from outside the module counts as one method.
func (all interfaces) methods(name string, counted map[string]bool) (n int) {
	one, known := all[name]
	if !known {
		return 1
	}
	if counted[name] {
		return 0
	}
	counted[name] = true
	for _, field := range one.syntax.Methods.List {
		switch embedded := field.Type.(type) {
		case *ast.Ident:
			n += all.methods(one.dir+"."+embedded.Name, counted)
		case *ast.SelectorExpr:
			path, selected := one.file.selected(embedded)
			n += all.methods(strings.TrimPrefix(path, modulePath+"/")+"."+selected, counted)
		default:
			n++
		}
	}
	return n
}
