package habits

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// This file has the rules for what a workflow does after a failure. The error of a step has been
// stored, so only its text and the code of workflow.NewError are left.

var waitsForStep = []string{"sf/workflow.Step.Run", "sf/workflow.Action.Run", "sf/workflow.Call.Run", "sf/workflow.Child.Run"}

const matchAdvice = "make the error with workflow.NewError, and test it with errors.Is"

// checkErrorCall takes a call of errors.Is, errors.As or errors.AsType.
func (b *body) checkErrorCall(call *ast.CallExpr, name string) {
	if len(call.Args) == 0 || !b.isErrorOfStep(call.Args[0]) {
		return
	}
	target := call.Args[len(call.Args)-1]
	if generic, is := call.Fun.(*ast.IndexExpr); is {
		target = generic.Index
	}
	switch outer := target.(type) {
	case *ast.UnaryExpr:
		target = outer.X
	case *ast.StarExpr:
		target = outer.X
	}
	if name != "errors.Is" && b.hasOwnType(b.object(target)) {
		b.report(call, true, "%s never finds its type in the error of a step: "+matchAdvice, name)
	}
	if made := b.imported(b.madeBy[b.object(target)]); name == "errors.Is" && (made == "errors.New" || made == "fmt.Errorf") {
		b.report(call, true, "an error of %s is never that of a step: "+matchAdvice, made)
	}
}

func (b *body) checkComparison(e *ast.BinaryExpr) {
	isWrong := func(err, other ast.Expr) bool { return b.madeBy[b.object(other)] != nil && b.isErrorOfStep(err) }
	if (e.Op == token.EQL || e.Op == token.NEQ) && (isWrong(e.X, e.Y) || isWrong(e.Y, e.X)) {
		b.report(e, true, "== never matches the error of a step: "+matchAdvice)
	}
}

// isErrorOfStep reports whether a variable has last been assigned the error of a step.
func (b *body) isErrorOfStep(e ast.Expr) (is bool) {
	variable := b.object(e)
	for _, node := range b.nodes {
		if a, assigns := node.(*ast.AssignStmt); assigns && variable != nil && a.End() <= e.Pos() && b.object(a.Lhs[len(a.Lhs)-1]) == variable {
			is = b.isStep(a.Rhs[len(a.Rhs)-1])
		}
	}
	return is
}

func (b *body) isStep(n ast.Node) bool {
	name, _ := b.called(n)
	return slices.Contains(waitsForStep, name)
}

// hasOwnType reports whether a variable is of a type of this package, or points to one. Interfaces may match.
func (b *body) hasOwnType(variable types.Object) bool {
	if variable == nil {
		return false
	}
	t := variable.Type()
	if pointer, is := t.(*types.Pointer); is {
		t = pointer.Elem()
	}
	named, is := t.(*types.Named)
	return is && named.Obj().Pkg() == b.pkg && !types.IsInterface(named)
}

// checkDefer leaves a function alone that takes a Context of its own for its steps.
func (b *body) checkDefer(statement *ast.DeferStmt) {
	for node := range ast.Preorder(statement) {
		if call, is := node.(*ast.CallExpr); is && b.isStep(call) && len(call.Args) > 0 && b.fields[b.object(call.Args[0])] != nil {
			b.report(call, true, "a step in a defer does not begin after a Cancel or a timeout: undo work with ctx.Undo")
		}
	}
}
