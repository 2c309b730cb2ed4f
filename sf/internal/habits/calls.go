package habits

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// This file has the rules for calls: results that are dropped, and what differs when a call is repeated.

func (b *body) checkUnused(statement *ast.ExprStmt) {
	switch name, _ := b.called(statement.X); name {
	case "sf.Invalid", "sf.Busy", "sf/workflow.NewError", "errors.New", "fmt.Errorf":
		b.report(statement, true, "%s only makes an error, and the code goes on: write return before it", strings.TrimPrefix(name, "sf/"))
	case "sf.Response.Decode":
		b.warn(statement, "the error of Decode is dropped, so a body that cannot be read looks like an empty one: check the error")
	case "sf/workflow.Step.Run", "sf/workflow.Action.Run", "sf/workflow.Call.Run", "sf/workflow.Child.Run":
		b.warn(statement, "the error of Run is dropped, so the workflow goes on after a failure: check the error")
	}
}

// harmless are the calls in which the wall clock or chance decides nothing that is stored or sent.
var harmless = []string{
	"Debug", "Info", "Warn", "Error", "DebugContext", "InfoContext", "WarnContext", "ErrorContext", "Print", "Printf", "Println", "Observe",
	"WithDeadline", "SetDeadline", "SetReadDeadline", "SetWriteDeadline",
}

func (b *body) checkCall(call *ast.CallExpr) {
	if builtIn, is := b.object(call.Fun).(*types.Builtin); is && (builtIn.Name() == "delete" || builtIn.Name() == "clear") {
		b.checkShared(call, call.Args[0])
	}
	name := b.imported(call.Fun)
	isClock := name == "time.Now" || name == "time.Since" || name == "time.Until"
	switch {
	case name == "errors.Is" || name == "errors.As" || name == "errors.AsType":
		b.checkErrorCall(call, name)
	case name == "" || b.role == ofOthers || b.isArgumentOf(call, harmless...) || isClock && b.isStopwatch(call):
	case b.role == ofWorkflow:
		if advice := adviceForWorkflow(name); advice != "" {
			b.warn(call, "a workflow calls %s, which a replay does not repeat, so its runs may get stuck: %s", name, advice)
		}
	case isClock && b.methodOn(call) != "UTC": // The manual gives time.Now().UTC() for the wall clock.
		b.warn(call, "a handler reads the wall clock with %s, which does not follow the times of messages and tests: use ctx.Time()", name)
	}
}

func adviceForWorkflow(name string) string {
	dot := strings.LastIndex(name, ".")
	switch pkg, function := name[:dot], name[dot+1:]; {
	case pkg == "time" && slices.Contains([]string{"Now", "Since", "Until"}, function):
		return "use ctx.Now()"
	case pkg == "time" && slices.Contains([]string{"Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}, function):
		return "use ctx.Sleep or ctx.After"
	case strings.HasPrefix(pkg, "math/rand") && !strings.HasPrefix(function, "New"): // A generator with a seed repeats itself.
		return "use ctx.Rand()"
	case pkg == "crypto/rand", pkg == "os" && slices.Contains([]string{"Getenv", "LookupEnv", "ExpandEnv", "Hostname", "ReadFile"}, function):
		return "get the value in a step"
	}
	return ""
}

// methodOn returns the name of the method that is called on the value of n, or "".
func (b *body) methodOn(n ast.Node) string {
	if method, is := b.parents[n].(*ast.SelectorExpr); is && method.X == n {
		return method.Sel.Name
	}
	return ""
}

// isStopwatch reports whether a reading of the clock only measures how long some code takes.
func (b *body) isStopwatch(call *ast.CallExpr) bool {
	isStart := func(e ast.Expr) bool {
		_, isLocal := e.(*ast.Ident)
		_, isNow := b.sourceOf(b.object(e), "time.Now")
		return isLocal && isNow
	}
	if len(call.Args) == 1 {
		return isStart(call.Args[0])
	}
	if sub, is := b.parents[b.parents[call]].(*ast.CallExpr); is && b.methodOn(call) == "Sub" {
		return len(sub.Args) == 1 && isStart(sub.Args[0])
	}
	a, is := b.parents[call].(*ast.AssignStmt)
	return is && len(a.Lhs) == 1 && isStart(a.Lhs[0]) && !slices.ContainsFunc(b.uses(b.object(a.Lhs[0])), func(use *ast.Ident) bool {
		return use != a.Lhs[0] && !b.isArgumentOf(use, "Since", "Sub") && !b.isArgumentOf(use, harmless...)
	})
}
