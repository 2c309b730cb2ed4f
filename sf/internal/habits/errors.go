package habits

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// This file has the rules for what a workflow does after a failure. The error of a step has been
// stored, so only its text and the code of workflow.NewError are left.

var (
	waitsForStep = []string{
		"sf/workflow.Step.Run", "sf/workflow.Action.Run", "sf/workflow.Call.Run", "sf/workflow.Child.Run", "sf/workflow.Future.Get", "sf/workflow.All",
	}
	beginsStep = []string{"sf/workflow.Step.Start", "sf/workflow.Action.Start", "sf/workflow.Call.Start", "sf/workflow.Child.Start"}
)

const matchAdvice = "make the error with workflow.NewError, and test it with errors.Is"

// checkErrorCall takes a call of errors.Is, errors.As or errors.AsType.
func (b *body) checkErrorCall(call *ast.CallExpr, name string) {
	if len(call.Args) == 0 || !b.isErrorOfStep(call.Args[0]) {
		return
	}
	target := call.Args[len(call.Args)-1]
	if name == "errors.Is" {
		if mayMatch, isKnown := b.mayMatch(target); !mayMatch {
			b.report(call, isKnown, "%s, like an error of errors.New, is never that of a step: "+matchAdvice, types.ExprString(target))
		}
		return
	}
	if generic, is := call.Fun.(*ast.IndexExpr); is {
		target = generic.Index
	} else if address, is := target.(*ast.UnaryExpr); is {
		target = b.typeOf[b.object(address.X)]
	}
	if b.isOtherType(target) {
		b.report(call, true, "%s never finds its type in the error of a step: "+matchAdvice, name)
	}
}

// mayMatch judges the target of errors.Is. How another module makes its errors is not known.
func (s *source) mayMatch(target ast.Expr) (may, isKnown bool) {
	variable := s.object(target)
	if path, name, isImported := s.foreign(target); isImported {
		other := neighbour(path)
		if other == nil {
			first, _, _ := strings.Cut(path, "/")
			return false, !strings.Contains(first, ".") // The standard library has no domain.
		}
		s, variable = other, other.pkg.Scope().Lookup(name)
	}
	made := s.imported(s.madeBy[variable])
	return made != "errors.New" && made != "fmt.Errorf", true
}

// foreign splits a name of another package, unless the errors of that package can be those of a run.
func (s *source) foreign(e ast.Expr) (path, name string, is bool) {
	whole := s.imported(e)
	dot := strings.LastIndex(whole, ".")
	path = whole[:max(dot, 0)]
	return path, whole[dot+1:], path != "" && path != "context" && path != "sf/workflow"
}

func (b *body) checkComparison(e *ast.BinaryExpr) {
	isWrong := func(err, other ast.Expr) bool {
		_, _, isImported := b.foreign(other)
		return (isImported || b.madeBy[b.object(other)] != nil) && b.isErrorOfStep(err)
	}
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

// isStep reports whether a call waits for a step.
func (b *body) isStep(n ast.Node) bool {
	if call, is := n.(*ast.CallExpr); is {
		if method, is := call.Fun.(*ast.SelectorExpr); is && method.Sel.Name == "Get" {
			name, _ := b.called(method.X)
			if _, isFuture := b.sourceOf(b.object(method.X), beginsStep...); isFuture || slices.Contains(beginsStep, name) {
				return true
			}
		}
	}
	name, _ := b.called(n)
	return slices.Contains(waitsForStep, name)
}

// isOtherType reports whether a type is surely neither an interface nor an error of package workflow.
func (b *body) isOtherType(t ast.Expr) bool {
	pointer, isPointer := t.(*ast.StarExpr)
	if _, _, isImported := b.foreign(t); isImported {
		return isPointer
	}
	if isPointer {
		t = pointer.X
	}
	own, is := b.object(t).(*types.TypeName)
	return is && own.Pkg() == b.pkg && !own.IsAlias() && !types.IsInterface(own.Type())
}

func (b *body) checkDefer(statement *ast.DeferStmt) {
	for node := range ast.Preorder(statement) {
		if call, is := node.(*ast.CallExpr); is && b.needsOpenContext(call, map[*ast.FuncDecl]bool{}) {
			b.report(call, true, "a step in a defer does not begin after a Cancel or a timeout: undo work with ctx.Undo")
		}
	}
}

// needsOpenContext reports whether a call, or a helper behind it, begins a step in the Context that its
// function was given. So it leaves code alone that takes a Context of its own for its steps.
func (b *body) needsOpenContext(call *ast.CallExpr, seen map[*ast.FuncDecl]bool) bool {
	isGiven := func(argument ast.Expr) bool {
		ctx := b.object(argument)
		return b.fields[ctx] != nil && b.imported(b.fields[ctx].Type) == "sf/workflow.Context" && !b.overwritten[ctx]
	}
	if !slices.ContainsFunc(call.Args, isGiven) {
		return false
	}
	helper := b.code[b.object(call.Fun)]
	if helper == nil || seen[helper] {
		name, _ := b.called(call)
		return slices.Contains(beginsStep, name) || strings.HasSuffix(name, ".Run") && slices.Contains(waitsForStep, name)
	}
	seen[helper] = true
	for node := range ast.Preorder(helper.Body) {
		if inner, is := node.(*ast.CallExpr); is && b.needsOpenContext(inner, seen) {
			return true
		}
	}
	return false
}
