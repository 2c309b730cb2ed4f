package e2e

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/program"
)

var (
	seedFlag    = flag.Uint64("seed", 1, "seed of the random load and of the kills; 0 takes one from the clock")
	killsFlag   = flag.Int("kills", 32, "how often the long crash test kills the worker")
	rateFlag    = flag.Int("rate", 250, "roots a second of the load of the crash test; each leads to some three inputs")
	brokersFlag = flag.String("brokers", strings.Join(brokerKinds, ","), "the brokers to run on")
)

// shared is what all tests of one run use.
var shared struct {
	seed    uint64
	folder  string // logs, binaries, broker data; removed after a good run
	mu      sync.Mutex
	brokers map[string]func() (*cluster, error) // by kind and settings; each starts it once
}

// atOnce is how many tests run side by side.
const atOnce = 4

func TestMain(m *testing.M) {
	program.RunIfAsked()
	process.AtOnce(atOnce)
	log.SetOutput(io.Discard) // the SDK logs every registration
	for kind := range strings.SplitSeq(*brokersFlag, ",") {
		if !slices.Contains(brokerKinds, kind) { // else the tests of the broker that was meant would be left out in silence
			fmt.Fprintf(os.Stderr, "-brokers has %q, want some of %v\n", kind, brokerKinds)
			os.Exit(2)
		}
	}
	shared.seed = *seedFlag
	if shared.seed == 0 {
		shared.seed = uint64(time.Now().UnixNano())
	}
	folder, err := os.MkdirTemp("", "statefun-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "make a folder for the run:", err)
		os.Exit(1)
	}
	shared.folder, shared.brokers = folder, map[string]func() (*cluster, error){}
	code := m.Run()
	for _, broker := range shared.brokers {
		if c, err := broker(); err == nil {
			c.close()
		}
	}
	if code == 0 {
		_ = os.RemoveAll(folder)
	} else {
		fmt.Fprintf(os.Stderr, "seed %d; the logs are kept in %s\n", shared.seed, folder)
	}
	os.Exit(code)
}

// random is a source of its own for one test; all follow from the seed of the run.
func random(t *testing.T) *rand.Rand {
	t.Helper()
	t.Logf("seed %d (repeat with -args -seed %d)", shared.seed, shared.seed)
	return rand.New(rand.NewPCG(shared.seed, uint64(len(t.Name()))))
}

// needProgram skips a test under -short, and builds the program for it otherwise.
func needProgram(t *testing.T) string {
	t.Helper()
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	path, err := buildProgram()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// buildProgram builds the program once a run, with the race detector when STATEFUN_E2E_RACE is set.
var buildProgram = sync.OnceValues(func() (string, error) {
	path := filepath.Join(shared.folder, "statefun-kafka")
	if err := process.Build(context.Background(), path); err != nil {
		return "", err
	}
	return path, nil
})
