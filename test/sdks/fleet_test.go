package sdks

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// function is the program of one SDK. It listens on the same port through all its processes.
type function struct {
	sdk     sdks.SDK
	program sdks.Program
	port    string
	front   string // the port for the worker, if that is another one
	marks   string // folder for the command fail

	mu         sync.Mutex
	process    *process.Process
	deployment string
	wanted     bool // false: what ends stays ended
	watches    sync.WaitGroup
}

// deploy runs the program with the states of a deployment and waits until it listens.
func (f *function) deploy(deployment string) error {
	f.retire()
	f.mu.Lock()
	f.deployment, f.wanted = deployment, true
	err := f.begin()
	f.mu.Unlock()
	if err != nil {
		return err
	}
	var conn net.Conn
	wait.Eventually(context.Background(), func() bool {
		conn, err = net.Dial("tcp", "127.0.0.1:"+f.port)
		return err == nil || f.current().Ended()
	})
	if err != nil {
		return fmt.Errorf("the function on %s does not listen:\n%s", f.sdk.Package, f.current().Tail(30))
	}
	return conn.Close()
}

func (f *function) current() *process.Process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.process
}

// begin starts a process; the caller holds the lock.
func (f *function) begin() (err error) {
	arguments := append(slices.Clone(f.program.Command[1:]),
		f.port, f.sdk.Name, outTopic(f.sdk), f.deployment, f.marks, f.sdk.Mode)
	cmd := exec.Command(f.program.Command[0], arguments...)
	cmd.Env = append(os.Environ(), f.program.Env...)
	if f.process, err = process.Start(f.sdk.Name, process.LogFile(folder, f.sdk.Name), cmd); err == nil && f.sdk.Restarts {
		f.watches.Add(1)
		go f.watch(f.process)
	}
	return err
}

// watch starts the program again when it ends by itself, as whatever runs a user's functions does.
func (f *function) watch(p *process.Process) {
	defer f.watches.Done()
	<-p.Done()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.wanted {
		_ = f.begin() // the calls that fail from here on tell
	}
}

// retire ends the process for good.
func (f *function) retire() {
	f.mu.Lock()
	p := f.process
	f.wanted = false
	f.mu.Unlock()
	if p != nil {
		p.Kill()
	}
	f.watches.Wait()
}

// fleet starts the programs of some SDKs; they end with the test.
func fleet(t *testing.T, selected []sdks.SDK, programs map[string]sdks.Program) map[string]*function {
	t.Helper()
	functions, marks := map[string]*function{}, t.TempDir()
	for _, sdk := range selected {
		f := &function{sdk: sdk, program: programs[sdk.Name], port: freePort(t), marks: fmt.Sprintf("%s/%s", marks, sdk.Name)}
		if err := os.Mkdir(f.marks, 0o755); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(f.retire)
		if sdk.Restarts {
			f.front = front(t, f.port)
		}
		functions[sdk.Name] = f
	}
	return functions
}

// deployAll deploys all programs at once.
func deployAll(t *testing.T, functions map[string]*function, deployment string) {
	t.Helper()
	failures := make(chan error, len(functions))
	for _, f := range functions {
		go func() { failures <- f.deploy(deployment) }()
	}
	for range functions {
		if err := <-failures; err != nil {
			t.Fatal(err)
		}
	}
}

// freePort is a port that no other program of this test gets.
func freePort(t *testing.T) string {
	t.Helper()
	port, err := realkafka.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return strconv.Itoa(port)
}
