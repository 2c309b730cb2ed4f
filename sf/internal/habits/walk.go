package habits

import (
	"fmt"
	"go/ast"
	"go/types"
	"slices"
)

// A role says which rules apply to a function of Go.
type role int

const (
	// ofOthers is code that a handler calls, but that may belong to a dependency, and have its own clock and cache.
	ofOthers role = iota
	ofHandler
	ofWorkflow
)

// A walk goes from the handlers of one struct through all that they call in their package.
type walk struct {
	*source
	owner    string
	seen     map[*ast.FuncDecl]role
	findings []Finding
}

// A body is a function of Go that is being checked.
type body struct {
	*walk
	decl    *ast.FuncDecl
	role    role
	nodes   []ast.Node
	parents map[ast.Node]ast.Node
}

func (s *source) check(structName string) []Finding {
	w := &walk{source: s, owner: structName, seen: map[*ast.FuncDecl]role{}}
	for _, f := range s.functions {
		switch {
		case receiverName(f) != structName:
		case s.takes(f, "sf/workflow.Context"):
			w.visit(f, ofWorkflow)
		case s.takes(f, "sf.Context"):
			w.visit(f, ofHandler)
		}
	}
	return w.findings
}

func (w *walk) visit(f *ast.FuncDecl, as role) {
	if before, isSeen := w.seen[f]; isSeen && before >= as {
		return
	}
	w.seen[f] = as
	b := &body{walk: w, decl: f, role: as, parents: map[ast.Node]ast.Node{}}
	ast.PreorderStack(f.Body, nil, func(n ast.Node, stack []ast.Node) bool {
		if len(stack) > 0 {
			b.nodes, b.parents[n] = append(b.nodes, n), stack[len(stack)-1]
		}
		return true
	})
	for _, node := range b.nodes {
		switch n := node.(type) {
		case *ast.ExprStmt:
			b.checkUnused(n)
		case *ast.IncDecStmt:
			b.checkChange(n, n.X)
		case *ast.AssignStmt:
			for _, target := range n.Lhs {
				b.checkChange(n, target)
			}
		case *ast.GoStmt:
			if as == ofWorkflow {
				b.warn(n, "a workflow starts a goroutine, which a replay cannot repeat: begin steps with Start, and wait with workflow.Select or workflow.All")
			}
		case *ast.DeferStmt:
			b.checkDefer(n)
		case *ast.BinaryExpr:
			b.checkComparison(n)
		case *ast.CallExpr:
			b.checkCall(n)
			if callee := w.code[w.object(n.Fun)]; callee != nil {
				w.visit(callee, b.roleOf(callee))
			}
		}
	}
}

func (b *body) roleOf(callee *ast.FuncDecl) role {
	isOwn := receiverName(callee) == b.owner || b.takes(callee, "sf.Context") || callee.Recv == nil && !b.takes(callee, "context.Context")
	if b.role == ofHandler && !isOwn {
		return ofOthers
	}
	return b.role
}

func (b *body) warn(at ast.Node, format string, args ...any) { b.report(at, false, format, args...) }

func (b *body) report(at ast.Node, isCertain bool, format string, args ...any) {
	position := b.files.Position(at.Pos())
	f := Finding{fmt.Sprintf("%s:%d", position.Filename, position.Line), fmt.Sprintf(format, args...), isCertain}
	if !b.intended[f.Place] && !slices.Contains(b.findings, f) {
		b.findings = append(b.findings, f)
	}
}

// uses returns the places at which the function names a variable or a field, without its declaration.
func (b *body) uses(of types.Object) (names []*ast.Ident) {
	for _, node := range b.nodes {
		if name, is := node.(*ast.Ident); is && b.info.Uses[name] != nil && b.object(name) == of {
			names = append(names, name)
		}
	}
	return names
}

// around returns the innermost node around n that isWanted, or nil.
func (b *body) around(n ast.Node, isWanted func(ast.Node) bool) ast.Node {
	for n = b.parents[n]; n != nil && !isWanted(n); {
		n = b.parents[n]
	}
	return n
}

// isArgumentOf reports whether n is within a call of a function or a method with one of the names.
func (b *body) isArgumentOf(n ast.Node, names ...string) bool {
	return b.around(n, func(outer ast.Node) bool {
		call, isCall := outer.(*ast.CallExpr)
		if !isCall || n.Pos() < call.Lparen {
			return false
		}
		method, is := call.Fun.(*ast.SelectorExpr)
		return is && slices.Contains(names, method.Sel.Name)
	}) != nil
}

// sourceOf returns the call whose first result the function assigns to a variable, if it is one of the names.
func (b *body) sourceOf(variable types.Object, names ...string) (on types.Object, isFound bool) {
	for _, node := range b.nodes {
		if a, is := node.(*ast.AssignStmt); is && variable != nil && b.object(a.Lhs[0]) == variable {
			if name, on := b.called(a.Rhs[0]); slices.Contains(names, name) {
				return on, true
			}
		}
	}
	return nil, false
}

func isWithin(pos ast.Node, outer ast.Node) bool {
	return outer != nil && outer.Pos() <= pos.Pos() && pos.Pos() < outer.End()
}
