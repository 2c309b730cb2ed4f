package programs

import (
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// withPython are the releases that have the Python package.
var withPython = process.ReleasesSince(process.ThirdRelease)

// TestPythonProgramsOfReleasedVersionsRun runs the examples of a release on today's package: their tests, and the command that writes their module.
func TestPythonProgramsOfReleasedVersionsRun(t *testing.T) {
	for _, release := range withPython {
		t.Run(release, func(t *testing.T) {
			examples := filesOf(t, release).only(func(name, text string) bool {
				return strings.HasPrefix(name, "examples/") && path.Ext(name) == ".py" && strings.Contains(text, "statefun_kafka")
			})
			if len(examples) < 4 {
				t.Errorf("%d files of programs, want 4 or more: %q", len(examples), slices.Sorted(maps.Keys(examples)))
			}
			folder, python := examples.write(t), pythonToday(t)
			must(t, sdks.Pytest(t.Context(), python, folder, t.TempDir()))
			for name := range examples.only(func(name, _ string) bool { return !strings.HasPrefix(path.Base(name), "test_") }) {
				if module := run(t, folder, nil, python, "-m", "statefun_kafka", "module", name); !strings.Contains(module, "io.statefun.kafka.v1/ingress") {
					t.Errorf("the module of %s has no ingress:\n%s", name, module)
				}
			}
		})
	}
}

// TestPythonPackageKeepsNamesAndValues runs the tests in the folder python, which import the package of a release as released, beside today's.
func TestPythonPackageKeepsNamesAndValues(t *testing.T) {
	for _, release := range withPython {
		t.Run(release, func(t *testing.T) {
			renamed := files{}
			for name, text := range filesOf(t, release) {
				if name, is := strings.CutPrefix(name, "python/src/statefun_kafka/"); is {
					renamed["released/"+name] = text
				}
			}
			must(t, sdks.Pytest(t.Context(), pythonToday(t, renamed.write(t)), "python", t.TempDir()))
		})
	}
}

// pythonToday is an interpreter that finds the package of this tree, and those in further folders, until the end of the test.
func pythonToday(t *testing.T, folders ...string) (interpreter string) {
	t.Helper()
	interpreter, err := sdks.PythonTools(t.Context())
	must(t, err)
	t.Setenv("PYTHONPATH", strings.Join(append(folders, absolute(t, root, "python", "src")), string(os.PathListSeparator)))
	return interpreter
}
