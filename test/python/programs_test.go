package python

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/programs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

var programSeeds = flag.Uint64("programs", programs.Shapes, "how many random programs are rendered in Python")

func TestSlowTheKitAndTheDerivedModuleFitRandomPrograms(t *testing.T) {
	interpreter, err := sdks.PythonTools(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var all []*programs.Program
	for seed := range *programSeeds {
		all = append(all, programs.New(seed))
	}
	text, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "programs.json")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), interpreter, "-B", "-m", "pytest", "-q", "-x", "-p", "no:cacheprovider", "random_programs.py")
	cmd.Env = append(os.Environ(), "PROGRAMS="+file, "PYTHONPATH=../../python/src")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
