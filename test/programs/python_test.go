package programs

import (
	"maps"
	"os"
	"path"
	"regexp"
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
			examples := pythonExamples(t, release)
			if len(examples) < 4 {
				t.Errorf("%d files of programs, want 4 or more: %q", len(examples), slices.Sorted(maps.Keys(examples)))
			}
			folder, python := examples.write(t), pythonToday(t)
			must(t, sdks.Pytest(t.Context(), python, folder, t.TempDir()))
			apps := examples.only(func(name, text string) bool { return path.Dir(name) == exampleOf(name) && hasApp.MatchString(text) })
			if len(apps) < 2 {
				t.Errorf("%d applications, want 2 or more", len(apps))
			}
			for name := range apps {
				if module := run(t, folder, nil, python, "-m", "statefun_kafka", "module", name); !strings.Contains(module, "io.statefun.kafka.v1/ingress") {
					t.Errorf("the module of %s has no ingress:\n%s", name, module)
				}
			}
		})
	}
}

// hasApp matches a file that makes an application, or that exports the application of a package.
var hasApp = regexp.MustCompile(`(?m)^(app = |__all__ = \["app")`)

// exampleOf gives the folder of the example that a file belongs to, or nothing.
var exampleOf = regexp.MustCompile(`^examples/[^/]+`).FindString

// pythonExamples gives all Python files of those examples of a release that use its package.
func pythonExamples(t *testing.T, release string) files {
	t.Helper()
	all := filesOf(t, release).only(func(name, _ string) bool { return exampleOf(name) != "" && path.Ext(name) == ".py" })
	usesPackage := map[string]bool{}
	for name, text := range all {
		if strings.Contains(text, "statefun_kafka") {
			usesPackage[exampleOf(name)] = true
		}
	}
	return all.only(func(name, _ string) bool { return usesPackage[exampleOf(name)] })
}

// TestPythonPackageKeepsNamesAndValues runs the tests in the folder python, which import the package of a release as released, beside today's.
func TestPythonPackageKeepsNamesAndValues(t *testing.T) {
	for _, release := range withPython {
		t.Run(release, func(t *testing.T) {
			python := pythonToday(t, releasedPackage(t, release).write(t))
			must(t, sdks.Pytest(t.Context(), python, "python", t.TempDir(), "--ignore", "test_workflows.py"))
		})
	}
}

// TestWorkflowsGoOnWithAnotherPythonPackage runs the saga of a release, whose calls go partly to the package of the release and partly to today's.
func TestWorkflowsGoOnWithAnotherPythonPackage(t *testing.T) {
	for _, release := range process.ReleasesSince(process.FourthRelease) {
		t.Run(release, func(t *testing.T) {
			sources, saga := releasedPackage(t, release), filesOf(t, release)["examples/trip-python/trip.py"]
			sources["trip_today.py"], sources["trip_released.py"] = saga, asReleased(saga)
			must(t, sdks.Pytest(t.Context(), pythonToday(t, sources.write(t)), "python", t.TempDir(), "test_workflows.py"))
		})
	}
}

var asReleased = strings.NewReplacer("statefun_kafka", "released").Replace

// releasedPackage gives the package of a release under the name released. The name also changes within the files, because the package tells
// its own stack frames from those of a workflow by that name.
func releasedPackage(t *testing.T, release string) files {
	t.Helper()
	renamed := files{}
	for name, text := range filesOf(t, release) {
		if name, is := strings.CutPrefix(name, "python/src/statefun_kafka/"); is {
			renamed["released/"+name] = asReleased(text)
		}
	}
	return renamed
}

// pythonToday is an interpreter that finds the package of this tree, and those in further folders, until the end of the test.
func pythonToday(t *testing.T, folders ...string) (interpreter string) {
	t.Helper()
	interpreter, err := sdks.PythonTools(t.Context())
	must(t, err)
	t.Setenv("PYTHONPATH", strings.Join(append(folders, absolute(t, root, "python", "src")), string(os.PathListSeparator)))
	return interpreter
}
