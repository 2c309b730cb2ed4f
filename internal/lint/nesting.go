package lint

import (
	"fmt"
	"go/ast"
)

const maxNesting = 3

// nesting limits how deeply the blocks of a function nest, tests included. The rule max-control-nesting of revive does not count range loops.
func nesting(t *tree) []Problem {
	var problems []Problem
	everything := func(*pkg, *file) bool { return true }
	t.each(everything, func(_ *pkg, f *file, n ast.Node) {
		function, ok := n.(*ast.FuncDecl)
		if !ok || function.Body == nil {
			return
		}
		for _, deep := range tooDeep(function.Body, 0) {
			problems = append(problems, Problem{File: f.name, Line: t.line(deep.Pos()),
				Text: fmt.Sprintf("%s nests more than %d blocks: return early or name the inner part", function.Name.Name, maxNesting)})
		}
	})
	return problems
}

// tooDeep finds the blocks below maxNesting others. A function literal is a function of its own and starts anew;
// an else-if is as deep as its if.
func tooDeep(n ast.Node, depth int) []ast.Node {
	var found []ast.Node
	ast.Inspect(n, func(child ast.Node) bool {
		if child == n || child == nil {
			return true
		}
		switch child := child.(type) {
		case *ast.FuncLit:
			found = append(found, tooDeep(child.Body, 0)...)
			return false
		case *ast.IfStmt, *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt:
			next := depth + 1
			if parent, ok := n.(*ast.IfStmt); ok && parent.Else == child {
				next = depth
			}
			if next > maxNesting {
				found = append(found, child)
				return false
			}
			found = append(found, tooDeep(child, next)...)
			return false
		}
		return true
	})
	return found
}
