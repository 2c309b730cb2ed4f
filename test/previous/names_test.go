package previous

import (
	"encoding/json"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// findNames covers what the manual shows only in prose and tables. A name is promised if the release
// has it and the manual shows it. So the release decides whether sf.Busy is Go's, Python's or both.
func (c *checkout) findNames(t *testing.T) {
	program, err := process.BuildReleased(t.Context(), root, process.Previous)
	must(t, err)
	manual := wordsOf(pagesOf(t, c.release))
	promised := slices.Concat(
		slices.DeleteFunc(goNames(t, c.release), func(name string) bool { return !manual.showsGo(name) }),
		slices.DeleteFunc(c.pythonNames(t, c.release), func(name string) bool { return !manual.showsPython(name) }),
		moduleKeys(t, program), // the manual's tables of keys are made from the same rows
	)
	atLeast(t, 700, len(promised), "names")
	today := slices.Concat(goNames(t, c.folder), c.pythonNames(t, c.folder), moduleKeys(t, c.program))
	for _, problem := range lostNames(promised, today, steps) {
		t.Error(problem)
	}
}

// lostNames compares the names that are gone with those that the steps declare.
func lostNames(promised, today []string, steps []step) (problems []string) {
	lost := slices.DeleteFunc(slices.Clone(promised), func(name string) bool { return slices.Contains(today, name) })
	var declared []string
	for _, s := range steps {
		declared = append(declared, s.removes...)
	}
	for _, name := range lost {
		if !slices.Contains(declared, name) {
			problems = append(problems, fmt.Sprintf("the release's manual shows %q, which is gone: bring it back, or see steps_test.go", name))
		}
	}
	for _, name := range declared {
		if !slices.Contains(lost, name) {
			problems = append(problems, fmt.Sprintf("a step removes %q, which is still there or was not promised", name))
		}
	}
	return problems
}

// words has a set for each page: the pairs such as ctx.Logger, and the words in code font.
type words []map[string]bool

var (
	dotted     = regexp.MustCompile(`\w+(\.\w+)+`)
	inCodeFont = regexp.MustCompile("`(\\w+)[`(]")
)

func wordsOf(pages map[string]string) (all words) {
	for _, text := range pages {
		found := map[string]bool{}
		for _, chain := range dotted.FindAllString(text, -1) {
			parts := strings.Split(chain, ".")
			for i := range parts[1:] {
				found[parts[i]+"."+parts[i+1]] = true
			}
		}
		for _, match := range inCodeFont.FindAllStringSubmatch(text, -1) {
			found[match[1]] = true
		}
		all = append(all, found)
	}
	return all
}

// together says whether one page has all the words.
func (w words) together(wanted ...string) bool {
	return slices.ContainsFunc(w, func(page map[string]bool) bool {
		return !slices.ContainsFunc(wanted, func(word string) bool { return !page[word] })
	})
}

// variables are what the manual calls the values of some types.
var variables = map[string]string{
	"Context": "ctx", "App": "app", "Kit": "k", "TestKit": "kit", "Workflow": "wf", "Client": "client", "LocalWorker": "worker", "Message": "message",
}

// showsMember finds Options.Recording and ctx.Logger, and `CallWith` on a page that has its type.
func (w words) showsMember(typeAsShown, member string) bool {
	owner := typeAsShown[strings.LastIndex(typeAsShown, ".")+1:]
	return w.together(owner+"."+member) || w.together(variables[owner]+"."+member) || w.together(typeAsShown, member)
}

// showsGo takes a name such as sf.Client or sf.Client.Call.
func (w words) showsGo(name string) bool {
	parts := strings.Split(name, ".")
	if len(parts) == 2 {
		return w.together(name)
	}
	owner := parts[0] + "." + parts[1]
	return (w.together(owner) || variables[parts[1]] != "") && w.showsMember(owner, parts[2])
}

// showsPython takes a name such as statefun_kafka.testing.TestKit.send. Programs write sf.App, but
// import the names of the other modules, so the manual has those without their module.
func (w words) showsPython(name string) bool {
	parts := strings.Split(strings.Replace(name, "statefun_kafka", "sf", 1), ".")
	if len(parts) == 1 {
		return true
	}
	owner, last := parts[len(parts)-2], parts[len(parts)-1]
	switch {
	case owner == "sf":
		return w.together("sf."+last) || w.together("statefun_kafka."+last)
	case !token.IsExported(owner): // a module, since classes have capitals
		return w.together(owner+"."+last) || w.together(last)
	case parts[len(parts)-3] == "sf":
		return w.showsMember("sf."+owner, last)
	}
	return w.showsMember(owner, last)
}

// goPackages are those that the manual's programs import.
var goPackages = []string{"./sf", "./sf/sftest", "./sf/worker", "./sf/workflow", "./statefun", "./statefun/statefuntest", "./embedded", "./module"}

// goNames returns the exported names of a tree's packages, with the fields and methods of their types.
func goNames(t *testing.T, tree string) (names []string) {
	t.Helper()
	list := append([]string{"go", "list", "-export", "-f", "{{.Export}}"}, goPackages...)
	for i, compiled := range strings.Split(strings.TrimSpace(output(t, command(t, tree, list...))), "\n") {
		open := func(string) (io.ReadCloser, error) { return os.Open(compiled) }
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path.Base(goPackages[i]))
		must(t, err)
		for _, name := range pkg.Scope().Names() {
			object := pkg.Scope().Lookup(name)
			if !object.Exported() {
				continue
			}
			names = append(names, pkg.Name()+"."+name)
			if _, isType := object.(*types.TypeName); !isType {
				continue
			}
			for _, member := range membersOf(object.Type()) {
				names = append(names, pkg.Name()+"."+name+"."+member)
			}
		}
	}
	return names
}

// membersOf returns the exported methods and fields of a type, also those of embedded fields.
func membersOf(of types.Type) (names []string) {
	for _, receiver := range []types.Type{of, types.NewPointer(of)} {
		for method := range types.NewMethodSet(receiver).Methods() {
			names = append(names, method.Obj().Name())
		}
	}
	if fields, is := of.Underlying().(*types.Struct); is {
		for field := range fields.Fields() {
			if names = append(names, field.Name()); field.Embedded() {
				names = append(names, membersOf(field.Type())...)
			}
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !token.IsExported(name) })
}

func (c *checkout) pythonNames(t *testing.T, tree string) []string {
	t.Helper()
	return strings.Fields(output(t, python(t, c.python, tree, nil, script(t, "names.py"))))
}

// moduleKeys returns the keys in a program's schema, such as "io.statefun.kafka.v1/egress spec.id".
func moduleKeys(t *testing.T, program string) []string {
	t.Helper()
	var schema keySchema
	must(t, json.Unmarshal([]byte(output(t, command(t, t.TempDir(), program, "schema"))), &schema))
	var keys []string
	for _, kind := range schema.Else.AllOf {
		keys = append(keys, kind.Then.Properties["spec"].keys(fmt.Sprint(kind.If.Properties["kind"].Const, " spec"))...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// keySchema is the part of a JSON Schema that leads to keys.
type keySchema struct {
	Const                 any
	Properties            map[string]*keySchema
	If, Then, Else, Items *keySchema
	AllOf, AnyOf, OneOf   []*keySchema
}

func (s *keySchema) keys(at string) []string {
	if s == nil {
		return nil
	}
	keys := []string{at}
	for name, below := range s.Properties {
		keys = append(keys, below.keys(at+"."+name)...)
	}
	for _, alternative := range slices.Concat(s.AllOf, s.AnyOf, s.OneOf, []*keySchema{s.Items}) {
		keys = append(keys, alternative.keys(at)...)
	}
	return keys
}

func TestOnlyAStepExcusesALostName(t *testing.T) {
	got := lostNames([]string{"sf.Kept", "sf.Lost", "sf.Removed"}, []string{"sf.Kept", "sf.New"}, []step{{removes: []string{"sf.Removed", "sf.Kept"}}})
	if len(got) != 2 || !strings.Contains(got[0], "sf.Lost") || !strings.Contains(got[1], "sf.Kept") {
		t.Errorf("the problems are %q, want one for sf.Lost and one for sf.Kept", got)
	}
}
