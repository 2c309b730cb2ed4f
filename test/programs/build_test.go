package programs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// TestProgramsOfReleasedVersionsBuild compiles the examples of a release, and the tests that used its packages from outside.
func TestProgramsOfReleasedVersionsBuild(t *testing.T) {
	for _, release := range process.Releases {
		t.Run(release, func(t *testing.T) {
			programs := filesOf(t, release).only(func(name, text string) bool { return isProgram(t, name, text) })
			if len(programs) < 25 {
				t.Errorf("%d files of programs, want 25 or more: %q", len(programs), slices.Sorted(maps.Keys(programs)))
			}
			programs["embedded/beside_test.go"] = besideExamples
			compile(t, programs)
		})
	}
}

// besideExamples is what the examples of embedded take from a test beside them, which imports internal packages.
const besideExamples = `package embedded_test

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

const patience = time.Minute

var text = statefun.Bytes("example/text")
`

// TestProgramsCanNameTheTypesOfAModule compiles one program with the deprecated import paths, and with package module in their place.
func TestProgramsCanNameTheTypesOfAModule(t *testing.T) {
	programs := filesToday(t, "test/programs/testdata/names")
	if len(programs) == 0 {
		t.Fatal("there is no program")
	}
	renamed := strings.NewReplacer(
		`"`+modulePath+`protocol"`, "", `"`+modulePath+`wording"`, "", "protocol.", "module.", "wording.", "module.")
	for name, text := range maps.Clone(programs) {
		delete(programs, name)
		programs["old/"+path.Base(name)] = text
		if path.Base(name) != "deprecated.go" {
			programs["new/"+path.Base(name)] = renamed.Replace(text)
		}
	}
	compile(t, programs)
}

// isProgram tells what users could have written from the project's own tests of what lies inside, and from those that need their helpers.
func isProgram(t *testing.T, name, source string) bool {
	t.Helper()
	example := strings.HasPrefix(name, "examples/")
	if path.Ext(name) != ".go" || !example && !(slices.Contains(public, path.Dir(name)) && strings.HasPrefix(path.Base(name), "example")) {
		return false
	}
	f, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ImportsOnly)
	must(t, err)
	return (example || strings.HasSuffix(f.Name.Name, "_test")) && !slices.ContainsFunc(f.Imports, func(spec *ast.ImportSpec) bool {
		folder, own := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), modulePath)
		return own && !slices.Contains(public, folder)
	})
}

// compile compiles programs with their tests in a module of their own, as users have them. This tree is in the same workspace, because Go would
// compile all of it again as a dependency with a version. Unlike go build, go list links nothing.
func compile(t *testing.T, programs files) {
	t.Helper()
	version := strings.TrimSpace(run(t, root, nil, "go", "list", "-m", "-f", "{{.GoVersion}}"))
	programs["go.mod"] = fmt.Sprintf("module example.org/programs\n\ngo %s\n", version)
	programs["go.work"] = fmt.Sprintf("go %s\n\nuse .\nuse %q\n", version, absolute(t, root))
	folder := programs.write(t)
	run(t, folder, []string{"GOWORK=" + filepath.Join(folder, "go.work")}, "go", "list", "-export", "-test", "./...")
}
