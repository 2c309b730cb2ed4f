package conformance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// worker is one application and the process that runs it, if one does.
type worker struct {
	bench  *bench
	app    string
	module string // file
	folder string // of its state
	*child
}

// newWorker writes the module of an application; it starts nothing.
func (b *bench) newWorker(app string, documents ...string) (*worker, error) {
	w := &worker{bench: b, app: app, module: filepath.Join(b.folder, app+".yaml"), folder: filepath.Join(b.folder, app+"-state")}
	return w, w.write(documents...)
}

var groupLine = regexp.MustCompile(`(?m)^( +)consumerGroupId: .*\n`)

// write gives the next process of the worker its module.
func (w *worker) write(documents ...string) error {
	text := strings.NewReplacer("BROKER", w.bench.address, "APP", w.app).Replace(strings.Join(documents, ""))
	// A worker that lost its session to a pause of the machine would repeat calls, which the cases count.
	text = groupLine.ReplaceAllString(text, fmt.Sprintf("$0${1}properties: [{session.timeout.ms: %d}]\n", wait.Patience.Milliseconds()))
	if err := os.WriteFile(w.module, []byte(text), 0o644); err != nil {
		return fmt.Errorf("write the module of %s: %w", w.app, err)
	}
	return nil
}

// begin starts a process and does not wait for it.
func (w *worker) begin() (err error) {
	w.child, err = launch(w.bench.folder, w.bench.program, "run", "--module", w.module, "--state-dir", w.folder,
		"--admin-addr", "127.0.0.1:0", "--worker-id", w.app, "--log-format", "json")
	return err
}

// start starts a process and waits until it is ready.
func (w *worker) start() error {
	if err := w.begin(); err != nil {
		return err
	}
	return w.AwaitReady(context.Background())
}

// validate runs the command of that name on a module and returns its exit code and what it printed.
func (b *bench) validate(file string, flags ...string) (code int, printed string) {
	cmd := exec.Command(b.program, append([]string{"validate", file}, flags...)...)
	cmd.Env = append(os.Environ(), "STATEFUN_CONFORMANCE_SET=placed")
	out, _ := cmd.CombinedOutput() // a refusal is an error here, and what the caller looks for
	return cmd.ProcessState.ExitCode(), string(out)
}
