package lint

import (
	"fmt"
	"strings"
	"testing"
)

// breach is a small source that breaks one rule, or keeps all of them when want is empty.
type breach struct {
	name string // states the fact
	file string
	code string
	rule string
	want string // part of the problem's text
}

var breaches = []breach{
	{"a package may not import against the arrows", "internal/protocol/a.go",
		"// Package protocol is.\npackage protocol\nimport _ \"" + modulePath + "/internal/worker\"\n", "arrows", "internal/protocol may not import internal/worker"},
	{"a package may import along the arrows", "internal/worker/a.go",
		"// Package worker is.\npackage worker\nimport _ \"" + modulePath + "/internal/task\"\n", "", ""},
	{"a test may import what its package reaches", "changelog/a_test.go",
		"// Package changelog is.\npackage changelog\nimport _ \"" + modulePath + "/internal/protocol\"\n", "", ""},
	{"a test may not import what its package does not reach", "changelog/a_test.go",
		"// Package changelog is.\npackage changelog\nimport _ \"" + modulePath + "/internal/worker\"\n", "arrows", "changelog may not import internal/worker"},
	{"a test of the engine may not need Java", "internal/kafka/topics/a_test.go",
		"// Package topics is.\npackage topics\nimport _ \"" + modulePath + "/test/harness/realkafka\"\n", "arrows", "test/harness/realkafka"},
	{"a test may import the virtual clock", "internal/kafka/topics/a_test.go",
		"// Package topics is.\npackage topics\nimport _ \"" + modulePath + "/test/harness/virtual\"\n", "", ""},
	{"a package may not import tests", "internal/kafka/topics/a.go",
		"// Package topics is.\npackage topics\nimport _ \"" + modulePath + "/test/harness/realkafka\"\n", "arrows", "test/harness/realkafka"},
	{"a group may not import one of its level", "internal/doctor/a.go",
		"// Package doctor is.\npackage doctor\nimport _ \"" + modulePath + "/internal/worker\"\n", "arrows", "internal/doctor may not import internal/worker"},
	{"a package may import its group", "internal/worker/calls/a.go",
		"// Package calls is.\npackage calls\nimport _ \"" + modulePath + "/internal/worker/dispatch\"\n", "", ""},
	{"the console knows applications by control", "internal/admin/console/a.go",
		"// Package console is.\npackage console\nimport _ \"" + modulePath + "/internal/task\"\n", "arrows", "internal/admin may import internal/control"},
	{"the SDK brings nothing along", "statefun/a.go",
		"// Package statefun is.\npackage statefun\nimport _ \"" + modulePath + "/internal/backoff\"\n", "arrows", "statefun may import internal/protocol"},
	{"a new package must be entered", "cellar/a.go", "// Package cellar is.\npackage cellar\n", "arrows", "does not know"},
	{"pebble stays in state", "changelog/a.go",
		"// Package changelog is.\npackage changelog\nimport _ \"github.com/cockroachdb/pebble/v2\"\n", "outside", "state only"},
	{"task sees no records", "internal/task/a.go",
		"// Package task is.\npackage task\nimport _ \"github.com/twmb/franz-go/pkg/kgo\"\n", "outside", "know nothing of Kafka"},
	{"worker does not open clients", "internal/worker/a.go",
		"// Package worker is.\npackage worker\nimport \"github.com/twmb/franz-go/pkg/kgo\"\nfunc f() { kgo.NewClient() }\n", "clients", "kgo.NewClient is for internal/kafka"},
	{"kafka opens clients", "internal/kafka/a.go",
		"// Package kafka is.\npackage kafka\nimport \"github.com/twmb/franz-go/pkg/kgo\"\nfunc f() { kgo.NewClient() }\n", "", ""},
	{"an alias does not hide a client", "internal/admin/a.go",
		"// Package admin is.\npackage admin\nimport web \"net/http\"\nvar c = web.DefaultClient\n", "clients", "DefaultClient is for invoker"},
	{"init may not set another package's variable", "router/a.go",
		withProtocol("func init() { protocol.Hook = func() {} }"), "own-variables", "router/a.go:4: router assigns to protocol.Hook"},
	{"nor may an initializer", "router/a.go",
		withProtocol("var _ = func() (n int) { n, protocol.Hook = 1, nil; return }()"), "own-variables", "protocol.Hook"},
	{"nor a function that init calls, to a part of the variable", "router/a.go",
		withProtocol("func init() { set() }\nfunc set() { (*protocol.Hooks).ByName[\"a\"] = nil }"), "own-variables", "protocol.Hooks"},
	{"an alias does not hide a library's variable", "router/a.go",
		"// Package router is.\npackage router\nimport clock \"time\"\nfunc init() { clock.Local = clock.UTC }\n", "own-variables", "clock.Local"},
	{"init may read another package's variable", "router/a.go", withProtocol("var own any\nfunc init() { own = protocol.Hook }"), "", ""},
	{"a local variable may have the name of an import", "router/a.go",
		withProtocol("func init() { protocol := protocol.New(); protocol.Hook = nil }"), "", ""},
	{"a test may set another package's variable", "router/a_test.go", withProtocol("func init() { protocol.Hook = nil }"), "", ""},
	{"the SDKs' JSON brings nothing along", "internal/sdkjson/lenient/a.go",
		"// Package lenient is.\npackage lenient\nimport _ \"" + modulePath + "/internal/backoff\"\n", "arrows", "internal/sdkjson may import internal/protocol"},
	{"task reads no clock", "internal/task/a.go",
		"// Package task is.\npackage task\nimport \"time\"\nvar t = time.Now()\n", "pure-task", "time.Now"},
	{"task may use durations", "internal/task/a.go",
		"// Package task is.\npackage task\nimport \"time\"\nconst d = 3 * time.Second\n", "", ""},
	{"task starts no goroutine", "internal/task/a.go",
		"// Package task is.\npackage task\nfunc f() { go f() }\n", "pure-task", "goroutines"},
	{"task has no files", "internal/task/a.go", "// Package task is.\npackage task\nimport _ \"os\"\n", "pure-task", "os"},
	{"a part of task reads no clock", "internal/task/timers/a.go",
		"// Package timers is.\npackage timers\nimport \"time\"\nvar t = time.Now()\n", "pure-task", "time.Now"},
	{"a part of task is tested without task", "internal/task/timers/a_test.go",
		"// Package timers is.\npackage timers_test\nimport _ \"" + modulePath + "/internal/task\"\n", "arrows", "without a Task"},
	{"a part of task may import another", "internal/task/timers/a.go",
		"// Package timers is.\npackage timers\nimport _ \"" + modulePath + "/internal/task/rows\"\n", "", ""},
	{"a type may have 80 methods", "router/a.go", withMethods("router", "T", 80), "", ""},
	{"a type may not have 81", "router/a.go", withMethods("router", "*T[K, V]", 81), "small-types", "router.T has 81 methods"},
	{"a large type may not grow", "module/a.go", withMethods("module", "*reader", largeTypes["module.reader"]+1), "small-types", "a type of its own"},
	{"the count of a large type falls with it", "module/a.go", withMethods("module", "*reader", 3), "small-types", "lower its count"},
	{"the loop may have 70 methods", "internal/worker/a.go", aLoop(70, ""), "", ""},
	{"a function that takes the loop counts as a method", "internal/worker/a.go", aLoop(70, "func f(_ int, l *loop) {}"), "small-loop", "71 methods and"},
	{"embedded fields count for the loop", "internal/worker/a.go",
		"// Package worker is.\npackage worker\ntype loop struct { a int; *more }\ntype more struct { " + strings.Repeat("_, ", 39) + "_ int }\n", "small-loop", "41 fields"},
	{"the methods of an adapter reach the loop", "internal/worker/a.go",
		aLoop(1, "type near struct { l *loop }\ntype far []near\n"+strings.Repeat("func (far) _() {}\n", 41)), "small-loop", "41 further"},
	{"a single function of the loop does not reach it", "internal/worker/a.go",
		aLoop(1, "type owner struct { f func(*loop) }\n"+strings.Repeat("func (owner) _() {}\n", 41)), "", ""},
	{"goroutines are counted", "router/a.go", "// Package router is.\npackage router\nfunc f() { go f() }\n", "goroutines", "allows 0"},
	{"goroutines of groups are counted", "router/a.go",
		"// Package router is.\npackage router\nimport \"sync\"\nfunc f(g *sync.WaitGroup) { g.Go(func() {}) }\n", "goroutines", "router/a.go:4"},
	{"ten methods may lead back into the loop", "internal/worker/calls/a.go",
		"// Package calls is.\npackage calls\ntype Loop interface { A(); B(); C(); D(); E(); F(); G(); H(); I(); J() }\n", "", ""},
	{"embedded methods count", "internal/worker/calls/a.go",
		"// Package calls is.\npackage calls\ntype Loop interface { A(); B(); C(); D(); E(); More }\ntype More interface { F(); G(); H(); I(); J(); K() }\n",
		"narrow-interfaces", "calls.Loop has 11 methods"},
	{"four nested blocks", "router/a.go",
		"// Package router is.\npackage router\nfunc f() { for { if true { switch { default: if true {} } } } }\n", "nesting", "nests more"},
	{"a chain of else-ifs is one block", "router/a.go",
		"// Package router is.\npackage router\nfunc f(i int) { if i == 0 {} else if i == 1 {} else if i == 2 {} else if i == 3 {} else if i == 4 {} }\n", "", ""},
	{"an if that changes an outer variable", "router/a.go",
		"// Package router is.\npackage router\nfunc f(i int) int { if i++; i > 3 { return 0 }; return i }\n", "if-headers", "router/a.go:3"},
	{"an if that declares, and one that compares an error", "router/a.go",
		"// Package router is.\npackage router\nfunc f(g func() (int, error)) (i int, err error) { if i, err = g(); err != nil { return }; if j := i; j > 0 { i = 0 }; return }\n", "", ""},
	{"a name that says nothing", "internal/worker/util/a.go", "// Package util is.\npackage util\n", "package-names", `"util"`},
	{"no package comment", "router/a.go", "package router\n", "package-docs", `"Package router"`},
	{"a package comment in any file", "router/b.go", "// Package router is.\npackage router\n", "", ""},
	{"a cause printed with %v", "router/a.go",
		"// Package router is.\npackage router\nimport \"fmt\"\nfunc f(n int, e error) error { return fmt.Errorf(\"x %*d: %v\", 3, n, e) }\n",
		"wrapped-errors", "without %w"},
	{"a cause printed by its method", "router/a.go",
		"// Package router is.\npackage router\nimport \"fmt\"\nfunc f(e error) error { return fmt.Errorf(\"x: %s\", e.Error()) }\n",
		"wrapped-errors", "without %w"},
	{"a cause of a type of its own", "router/a.go",
		"// Package router is.\npackage router\nimport (\n\"fmt\"\n\"io/fs\"\n)\nfunc f(e *fs.PathError) error { return fmt.Errorf(\"x: %v\", e) }\n",
		"wrapped-errors", "without %w"},
	{"a cause from a generic function of the package, in a method", "router/a.go",
		"// Package router is.\npackage router\nimport \"fmt\"\ntype T struct{ e error }\nfunc same[V any](v V) V { return v }\n" +
			"func (t T) f() error { return fmt.Errorf(\"x: %v\", same(t.e)) }\n",
		"wrapped-errors", "without %w"},
	{"a wrapped cause, beside a value", "router/a.go",
		"// Package router is.\npackage router\nimport \"fmt\"\nfunc f(s string, e error) error { return fmt.Errorf(\"100%% %s: %w\", s, e) }\n", "", ""},
	{"work left for later", "docs/a.md", "TO" + "DO: write\n", "leftovers", "file an issue"},
	{"a path of one machine", "docs/a.md", "see /ro" + "ot/x\n", "leftovers", "one person's machine"},
	{"an address with the same words", "docs/a.md", "see https://example.org/work/x\n", "", ""},
	{"a bound on a duration", "router/a_test.go", timed("if took := time.Since(began); took > short { t.Error(took) }"), "real-time", "upper bound"},
	{"a deadline", "router/a_test.go", timed("if time.Now().After(began) { t.Fatal() }"), "real-time", "upper bound"},
	{"a short wait", "router/a_test.go", timed("select { case <-time.After(short): t.Fatal() }"), "real-time", "a wait of less"},
	{"a short context", "router/a_test.go", timed("context.WithTimeout(nil, short)"), "real-time", "a time-out of less"},
	{"a wait of a minute, a lower bound, and a context that is meant to end", "router/a_test.go",
		timed("select { case <-time.After(12 * short): t.Fatal() }; if time.Since(began) < short { t.Fatal() }; context.WithTimeout(nil, time.Millisecond)"), "", ""},
	{"a bound on the virtual clock", "router/a_test.go", timed("synctest.Test(t, testA)") + bounded, "", ""},
	{"a bound that a test on the real clock shares", "router/a_test.go",
		timed("synctest.Test(t, testA)") + bounded + "func TestB(t *testing.T) { testA(t) }\n", "real-time", "upper bound"},
}

// withMethods is a file with so many methods of one receiver.
func withMethods(pkg, receiver string, n int) string {
	code := "// Package " + pkg + " is.\npackage " + pkg + "\n"
	for i := range n {
		code += fmt.Sprintf("func (%s) m%d() {}\n", receiver, i)
	}
	return code
}

// withProtocol is a file of package router that imports package protocol.
func withProtocol(code string) string {
	return "// Package router is.\npackage router\nimport \"" + modulePath + "/internal/protocol\"\n" + code + "\n"
}

// timed is a file with one test.
func timed(body string) string {
	return "// Package router is.\npackage router\nimport (\n\"context\"\n\"testing/synctest\"\n\"time\"\n)\nconst short = 5 * time.Second\n" +
		"func TestA(t *testing.T) { " + body + " }\n"
}

const bounded = "func testA(t *testing.T) { if time.Since(began) > short { t.Fatal() } }\n"

func TestEachRuleFindsItsBreach(t *testing.T) {
	for _, b := range breaches {
		t.Run(b.name, func(t *testing.T) {
			tree, err := parse(map[string][]byte{b.file: []byte(b.code)})
			if err != nil {
				t.Fatal(err)
			}
			found := b.rule == ""
			for _, p := range check(tree) {
				if b.rule == "" {
					t.Errorf("nothing is wrong here, but: %v", p)
				}
				found = found || p.Rule == b.rule && strings.Contains(p.String(), b.want)
			}
			if !found {
				t.Errorf("rule %s did not find %q", b.rule, b.want)
			}
		})
	}
}

func TestVerbsOfFormat(t *testing.T) {
	for format, want := range map[string]string{
		"":                    "",
		"100%%":               "",
		"%s and %w":           "sw",
		"%-10.3f %+v %*d %#q": "fv*dq",
		"ends with %":         "",
	} {
		if got := string(verbsOf(format)); got != want {
			t.Errorf("verbsOf(%q) = %q, want %q", format, got, want)
		}
	}
}

// aLoop is a file of package worker with a loop of so many methods, and further code.
func aLoop(methods int, more string) string {
	return withMethods("worker", "*loop", methods) + "type loop struct{}\n" + more + "\n"
}
