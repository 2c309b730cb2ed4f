package lint

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// textReaders are the files that may search in errors or for phrases, and why. Our own sentences are read only where nothing but their text arrives.
var textReaders = map[string]string{
	// Each of these parsers lies beside the code that writes its sentences, and has a test that reads what was written.
	"internal/wording/failedcall/failedcall.go": "recorded calls and dead letters have only the text of a failed call",
	"internal/admin/adminapi/detail.go":         "an error of the admin API reaches its client as text",
	"internal/worker/httpin/refusal.go":         "a refusal reaches the worker that has forwarded the request as text",

	// These read the words of others.
	"internal/doctor/gather.go":                  "errors of the Kafka client",
	"internal/doctor/rules_access.go":            "the names of Kafka's error codes",
	"internal/doctor/rules_brokers.go":           "the refusal of a connection by Amazon MSK",
	"internal/doctor/rules_recording.go":         "the names of Kafka's error codes",
	"internal/doctor/rules_runs.go":              "the names of Kafka's error codes",
	"internal/kafka/dial/limit.go":               "the refusal of a connection by Amazon MSK, which has no code of its own",
	"internal/kafka/schemas/jsonschema_rules.go": "errors of the library for JSON Schema",
	"internal/kafka/schemas/protobuf_write.go":   "errors of the library for Protobuf",
	"internal/kafka/topics/fit.go":               "why brokers refuse a topic",
	"internal/login/refusal.go":                  "alerts of package tls, which have no type",
	"internal/steps/report.go":                   "answers of Envoy",
	"internal/protocol/workflow/status.go":       "the answers of Python servers, also of released ones, to a run of newer code",
	"internal/state/damage.go":                   "an error of Pebble, which has no type",
	"internal/worker/httpout/retry.go":           "answers of services",
	"internal/worker/httpout/throttle.go":        "answers of services",
	"sf/internal/runs/guard.go":                  "the panic of the Go runtime over a nil pointer, which has no type of its own",
	"internal/sdkjson/lenient/time.go":           "durations as Python prints them",

	// These look for a name or a mark that has a space in it, whatever sentence is around it.
	"internal/admin/adminapi/workers.go":          "the end of a key of the module",
	"internal/cli/advice.go":                      "the names of commands",
	"internal/cli/reference.go":                   "the mark before the generated part of a page",
	"internal/cli/serve/devrestart.go":            "the name of a part of the module",
	"sf/internal/check/report.go":                 "the names of steps",
	"internal/protocol/workflow/notice/stored.go": "the name of a step in a stored journal",
	"internal/protocol/workflow/timeline.go":      "a mark in the stored status of a run",
	"internal/task/epoch.go":                      "a mark in a stored progress row",
	"internal/worker/revision/ingress.go":         "the separator in the name of a part of the module",
	"module/origin.go":                            "a comment in generated modules",
	"sf/internal/runs/cut.go":                     "the mark of a compensation in a stored key",
	"sf/internal/runs/attempts.go":                "a mark in the stored error of a step",
}

var (
	// searches are the functions of strings and bytes that look for their second argument in their first one.
	searches = regexp.MustCompile(`^(Contains|Count|EqualFold|(Has|Cut|Trim)(Prefix|Suffix)|Cut|(Last)?Index|Replace(All)?|Split(After)?(N|Seq)?)$`)
	// matches are the methods of a regular expression that search in their first argument.
	matches = regexp.MustCompile(`^(Match|Find(All)?|ReplaceAll(Literal)?)String`)
	word    = regexp.MustCompile(`\w{2}`)
	phrase  = regexp.MustCompile(`[a-z]{3}[:,;]? | [a-z]{3}`)
	// sentenceNames are the fields and methods that hold the text of an error, of a log line or of a problem.
	sentenceNames = regexp.MustCompile(`Error$|^(Detail|Message|Note|Why|What|Advice)$`)
)

// ownSentences refuses code that decides by the wording of a message, because rewording the message would break that code in silence. The rule goes by
// names and constants: it finds a search for words in the text of an error, and a search for a phrase in any text.
func ownSentences(t *tree) []Problem {
	var problems []Problem
	for _, p := range t.packages {
		constants := textConstants(p)
		for _, f := range p.files {
			if !isEngine(p, f) || p.dir == "internal/lint" || textReaders[f.name] != "" {
				continue
			}
			for _, at := range sentenceSearches(f, constants) {
				problems = append(problems, Problem{File: f.name, Line: t.line(at),
					Text: "searches in the wording of a message: use a field of the error, or enter a reader of foreign texts in internal/lint/sentences.go"})
			}
		}
	}
	return problems
}

func sentenceSearches(f *file, constants map[string]textValue) (found []token.Pos) {
	for _, declaration := range f.syntax.Decls {
		s := textScope{file: f, constants: constants, locals: map[string]textValue{}}
		ast.Inspect(declaration, func(n ast.Node) bool {
			if s.isSearch(n) {
				found = append(found, n.Pos())
			}
			s.learn(n)
			return true
		})
	}
	return found
}

// textConstants returns the values of the constants that a package declares outside its functions.
func textConstants(p *pkg) map[string]textValue {
	s := textScope{locals: map[string]textValue{}}
	for _, f := range p.files {
		s.file = f
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			s.learn(n)
			d, general := n.(*ast.GenDecl)
			return !f.test && (n == f.syntax || general && d.Tok == token.CONST)
		})
	}
	return s.locals
}

// textValue is what the source tells of a string.
type textValue struct {
	literal  string // its constant parts
	sentence bool   // it comes from an error, a log line or a problem
}

// textScope follows the strings of one declaration.
type textScope struct {
	file              *file
	constants, locals map[string]textValue
}

// learn notes the values that a node gives to names.
func (s textScope) learn(n ast.Node) {
	switch n := n.(type) {
	case *ast.ValueSpec:
		for i, value := range n.Values {
			s.locals[n.Names[i].Name] = s.value(value)
		}
	case *ast.AssignStmt:
		for i, value := range n.Rhs {
			if name, is := n.Lhs[i].(*ast.Ident); is {
				s.locals[name.Name] = s.value(value)
			}
		}
	}
}

func (s textScope) value(e ast.Expr) textValue {
	switch e := e.(type) {
	case *ast.BasicLit:
		literal, _ := strconv.Unquote(e.Value) // a number has no text
		return textValue{literal: literal}
	case *ast.Ident:
		if v, local := s.locals[e.Name]; local {
			return v
		}
		return s.constants[e.Name]
	case *ast.BinaryExpr:
		x, y := s.value(e.X), s.value(e.Y)
		return textValue{x.literal + y.literal, x.sentence || y.sentence}
	case *ast.SelectorExpr:
		if path, name := s.file.selected(e); strings.HasPrefix(path, modulePath) {
			return textValue{literal: name} // the name stands for the words of another package's constant
		}
		return textValue{sentence: sentenceNames.MatchString(e.Sel.Name)}
	case *ast.CallExpr:
		return s.result(e)
	}
	return textValue{}
}

func (s textScope) result(call *ast.CallExpr) textValue {
	_, conversion := call.Fun.(*ast.ArrayType)
	switch path, function := s.file.selected(call.Fun); {
	case len(call.Args) == 0:
		return s.value(call.Fun)
	case conversion, path == "strings", path == "bytes":
		return s.value(call.Args[0])
	case path == "fmt" && function != "Errorf":
		return textValue{s.value(call.Args[0]).literal, slices.ContainsFunc(call.Args, func(e ast.Expr) bool {
			name, is := e.(*ast.Ident)
			return is && name.Name == "err"
		})}
	}
	return textValue{}
}

func (s textScope) isSearch(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		both := s.value(n)
		return (n.Op == token.EQL || n.Op == token.NEQ) && both.sentence && phrase.MatchString(both.literal)
	case *ast.SwitchStmt:
		return s.value(n.Tag).sentence && slices.ContainsFunc(n.Body.List, func(clause ast.Stmt) bool {
			return slices.ContainsFunc(clause.(*ast.CaseClause).List, func(e ast.Expr) bool { return phrase.MatchString(s.value(e).literal) })
		})
	case *ast.CallExpr:
		return s.callsSearch(n)
	}
	return false
}

func (s textScope) callsSearch(call *ast.CallExpr) bool {
	method, is := call.Fun.(*ast.SelectorExpr)
	if !is || len(call.Args) == 0 {
		return false
	}
	first := s.value(call.Args[0])
	switch path, name := s.file.selected(method); {
	case path == "regexp":
		return phrase.MatchString(first.literal)
	case (path == "strings" || path == "bytes") && searches.MatchString(name) && len(call.Args) > 1:
		sought := s.value(call.Args[1]).literal
		return phrase.MatchString(sought) || first.sentence && word.MatchString(sought)
	}
	return first.sentence && matches.MatchString(method.Sel.Name)
}
