package lint

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// onlyForTests are the modules that go.mod requires although the product does not use them, and why
// each has to stay. Go has no requirements for tests alone, and a test that uses unexported names
// cannot leave the module of its package.
var onlyForTests = map[string]string{
	"github.com/apache/flink-statefun/statefun-sdk-go/v3": "tests inside internal/protocol and the command line use it, " +
		"and so do the examples of the last release, which must compile in this module",
	"github.com/twmb/avro":            "tests inside internal/kafka/schemas compare the unexported types of our Avro with it",
	"github.com/twmb/franz-go/pkg/sr": "test/harness/lab and tests inside internal/kafka/registry make this registry fail",
	"go.opentelemetry.io/proto/otlp": "test/harness/collector decodes traces with it for three packages; " +
		"as modules of their own, they would compile the whole worker again after each edit",
	"pgregory.net/rapid": "the random tests inside a dozen packages of the engine are written with it",
}

// All that go.mod requires is in the module graph of a user's program, whatever that program imports.
// What the direct requirements bring along needs no check, because CI runs go mod tidy -diff.
func TestGoModRequiresOnlyWhatTheProductUses(t *testing.T) {
	root := filepath.Join("..", "..")
	required, used := directRequirements(t, root), modulesOfTheProduct(t, root)
	for _, module := range required {
		if onlyForTests[module] == "" && !slices.Contains(used, module) {
			t.Errorf("go.mod requires %s, which the product does not use: give its importers a module of their own, as test/console has", module)
		}
	}
	for module := range onlyForTests {
		if !slices.Contains(required, module) || slices.Contains(used, module) {
			t.Errorf("%s is no longer required for tests alone: remove it from onlyForTests", module)
		}
	}
}

func directRequirements(t *testing.T, root string) (modules []string) {
	t.Helper()
	var goMod struct {
		Require []struct {
			Path     string
			Indirect bool
		}
	}
	if err := json.Unmarshal(goOutput(t, root, "mod", "edit", "-json"), &goMod); err != nil {
		t.Fatal(err)
	}
	for _, requirement := range goMod.Require {
		if !requirement.Indirect {
			modules = append(modules, requirement.Path)
		}
	}
	return modules
}

// modulesOfTheProduct lists the modules that are built into the packages outside test and examples.
func modulesOfTheProduct(t *testing.T, root string) []string {
	t.Helper()
	// This also opens the top folder and all sources, so Go's cache repeats the test when go.mod or an import changes.
	sources, err := load(root)
	if err != nil {
		t.Fatal(err)
	}
	arguments := []string{"list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}"}
	for _, p := range sources.packages {
		if !isFree(p.dir) {
			arguments = append(arguments, "./"+p.dir)
		}
	}
	return strings.Fields(string(goOutput(t, root, arguments...)))
}

func goOutput(t *testing.T, folder string, arguments ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", arguments...)
	cmd.Dir, cmd.Stderr = folder, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v", arguments[0], err)
	}
	return out
}
