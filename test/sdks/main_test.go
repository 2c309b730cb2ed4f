package sdks

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// embedded is the program's own development broker.
const embedded = "embedded"

var (
	brokersFlag = flag.String("brokers", embedded+","+realkafka.Version4, "the brokers to run on")
	sdksFlag    = flag.String("sdks", "", "the SDKs to run, by name; all without it")
)

// folder holds the logs, binaries and broker data of this run; it is removed after a good one.
var folder string

func TestMain(m *testing.M) {
	flag.Parse()
	var err error
	if folder, err = os.MkdirTemp("", "statefun-sdks-"); err != nil {
		fmt.Fprintln(os.Stderr, "make a folder for the run:", err)
		os.Exit(1)
	}
	code := m.Run()
	if code == 0 {
		_ = os.RemoveAll(folder)
	} else {
		fmt.Fprintln(os.Stderr, "the logs are kept in", folder)
	}
	os.Exit(code)
}

// prepare gives the worker's program and those of the SDKs. A missing toolchain fails the test.
func prepare(t *testing.T) (worker string, programs map[string]sdks.Program) {
	t.Helper()
	programs = programsOf(t)
	worker, err := built()
	if err != nil {
		t.Fatal(err)
	}
	return worker, programs
}

// programsOf gives the programs of the SDKs, for a test without a worker.
func programsOf(t *testing.T) map[string]sdks.Program {
	t.Helper()
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	programs, err := installed()
	if err != nil {
		t.Fatal(err)
	}
	return programs
}

var built = sync.OnceValues(func() (string, error) {
	path := filepath.Join(folder, "statefun-kafka")
	return path, process.Build(context.Background(), path)
})

// installed are the programs of all SDKs. That of this checkout is built for the run, as the worker is.
var installed = sync.OnceValues(func() (map[string]sdks.Program, error) {
	programs, err := sdks.Install(context.Background(), "functions", sdks.All())
	if err != nil {
		return nil, err
	}
	path := filepath.Join(folder, "own")
	if out, err := exec.Command("go", "build", "-o", path, "./functions/own").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the program on this project's SDK: %w\n%s", err, out)
	}
	programs[sdks.Own] = sdks.Program{Command: []string{path}}
	return programs, nil
})

// chosen are the SDKs that are to run.
func chosen() []sdks.SDK {
	return slices.DeleteFunc(sdks.All(), func(s sdks.SDK) bool {
		return *sdksFlag != "" && !strings.Contains(","+*sdksFlag+",", ","+s.Name+",")
	})
}
