package lint

import (
	"fmt"
	"go/ast"
	"go/types"
)

// ownVariables refuses an assignment to a variable of another package. Such a variable is a way
// around the arrows and the compiler's types, and is unset in a program that lacks the package that
// sets it. The rule holds in all functions, because init and initializers can call any of them.
func ownVariables(t *tree) []Problem {
	var problems []Problem
	t.each(isEngine, func(p *pkg, f *file, n ast.Node) {
		for _, target := range assigned(n) {
			if selector := qualifiedRoot(f, target); selector != nil && !isVariable(t, f, selector.X.(*ast.Ident)) {
				problems = append(problems, Problem{File: f.name, Line: t.line(target.Pos()),
					Text: fmt.Sprintf("%s assigns to %s, a variable of another package: export a typed function, or pass the value in",
						p.dir, types.ExprString(selector))})
			}
		}
	})
	return problems
}

// assigned returns what a statement assigns to.
func assigned(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.RangeStmt:
		return []ast.Expr{n.Key, n.Value}
	}
	return nil
}

// qualifiedRoot returns the a.B of a target such as a.B.c[i], if the file has an import named a.
func qualifiedRoot(f *file, target ast.Expr) *ast.SelectorExpr {
	switch e := ast.Unparen(target).(type) {
	case *ast.SelectorExpr:
		if importPath, _ := f.selected(e); importPath != "" {
			return e
		}
		return qualifiedRoot(f, e.X)
	case *ast.IndexExpr:
		return qualifiedRoot(f, e.X)
	case *ast.StarExpr:
		return qualifiedRoot(f, e.X)
	}
	return nil
}

// isVariable reports whether a name is that of a local variable, which hides an import. The file's
// own scopes decide that, so the errors about all that the file does not declare are ignored.
func isVariable(t *tree, f *file, name *ast.Ident) bool {
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Error: func(error) {}}
	_, _ = config.Check(f.name, t.fset, []*ast.File{f.syntax}, info)
	_, is := info.Uses[name].(*types.Var)
	return is
}
