package previous

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// compileGoPrograms compiles each block that is a whole program, because the release's test/docs
// takes only those without a package clause.
func (c *checkout) compileGoPrograms(t *testing.T) {
	folder, found := t.TempDir(), 0
	for _, b := range c.blocks(t, "go") {
		// The saga imports a package that its reader generates, so only followGoGuides can build it.
		if !strings.Contains(b.text, "package main\n") || !strings.Contains(b.text, "func main()") || strings.Contains(b.text, `"shop/pb"`) {
			continue
		}
		found++
		source := filepath.Join(folder, "main.go")
		write(t, source, fmt.Sprintf("//line /%s\n%s", b, b.text))
		// Unlike go build, go list links nothing.
		succeeds(t, b.String(), command(t, c.folder, "go", "list", "-export", source))
	}
	atLeast(t, 4, found, "programs")
}

// python runs an interpreter that finds the Python package of a tree, and the modules of some folders.
func python(t *testing.T, interpreter, tree string, folders []string, arguments ...string) *exec.Cmd {
	cmd := command(t, t.TempDir(), append([]string{interpreter}, arguments...)...)
	search := strings.Join(append([]string{filepath.Join(tree, "python/src")}, folders...), string(os.PathListSeparator))
	cmd.Env = append(cmd.Environ(), "PYTHONPATH="+search, "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}

var importsPackage = regexp.MustCompile(`(?m)^(import|from) statefun_kafka\b`)

// testPythonExamples loads each file of the examples that use the Python package, and runs their
// tests. Each example has its own process, because several have modules of the same name.
func (c *checkout) testPythonExamples(t *testing.T) {
	modules, ours := map[string][]string{}, map[string]bool{}
	for file, text := range textsOf(t, c.folder, ".py", "examples") {
		example, name, _ := strings.Cut(strings.TrimPrefix(file, "examples/"), "/")
		modules[example] = append(modules[example], moduleName(name))
		if importsPackage.MatchString(text) {
			ours[example] = true
		}
	}
	for example := range ours {
		if c.isUnchanged(t, "examples/"+example) {
			continue
		}
		folder := c.path("examples/" + example)
		succeeds(t, example, c.load(t, c.python, []string{folder}, modules[example]))
		if slices.ContainsFunc(modules[example], func(name string) bool { return strings.HasPrefix(name, "test_") }) {
			succeeds(t, example, python(t, c.python, c.folder, nil, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--basetemp", t.TempDir(), folder))
		}
	}
	atLeast(t, 9, len(ours), "examples")
}

// load is a command that imports modules from some folders.
func (c *checkout) load(t *testing.T, interpreter string, folders, modules []string) *exec.Cmd {
	return python(t, interpreter, c.folder, folders, append([]string{script(t, "load.py")}, modules...)...)
}

func script(t *testing.T, name string) (path string) {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", name))
	must(t, err)
	return path
}

func moduleName(file string) string {
	return strings.ReplaceAll(strings.TrimSuffix(file, ".py"), "/", ".")
}

// pythonFile is the first line of a block that is a whole file.
var pythonFile = regexp.MustCompile(`^# ([\w/]+\.py)\n`)

// continues names the page whose files the programs of another page import.
var continues = map[string]string{
	"docs/change/workflows.md": "docs/write/workflows.md",
	"docs/reference/python.md": "docs/write/python.md",
	"docs/write/testing.md":    "docs/write/python.md",
}

// notImported are the pages and files that need a server or Django's set-up. followPages runs them.
var notImported = []string{"docs/write/django.md", "docs/write/workflows.md/buy.py"}

// loadPythonPrograms imports the files that the pages show, whether a command runs them or not.
func (c *checkout) loadPythonPrograms(t *testing.T) {
	folder, modules, found := t.TempDir(), map[string][]string{}, 0
	for _, b := range c.blocks(t, "python") {
		name := pythonFile.FindStringSubmatch(b.text)
		if name == nil {
			continue
		}
		write(t, filepath.Join(folder, b.page, name[1]), b.text)
		if importsPackage.MatchString(b.text) && !within(b.page+"/"+name[1], notImported) {
			modules[b.page] = append(modules[b.page], moduleName(name[1]))
			found++
		}
	}
	for _, page := range slices.Sorted(maps.Keys(modules)) {
		folders := []string{filepath.Join(folder, page), filepath.Join(folder, continues[page])}
		cmd := c.load(t, interpreterFor(t, page), folders, modules[page])
		cmd.Env = append(cmd.Env, "GITHUB_SECRET=secret", "STRIPE_SECRET=secret")
		succeeds(t, page, cmd)
	}
	atLeast(t, 50, found, "files")
}

// interpreterFor returns an interpreter with the libraries that a page installs.
func interpreterFor(t *testing.T, page string) string {
	t.Helper()
	install := sdks.PythonTools
	switch path.Base(page) {
	case "fastapi.md":
		install = sdks.WebLibraries
	case "database.md":
		install = sdks.PostgresClient
	}
	interpreter, err := install(t.Context())
	must(t, err)
	return interpreter
}
