package serve

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// watchInterval is how often the module files are polled. NFS and some mounts of Docker send no notifications of changes.
	watchInterval = time.Second
	// refusedRetryInterval is how often a refused module is tried again, because a topic may have been missing.
	refusedRetryInterval = 30 * time.Second
	// maxHashedBytes is the size up to which a file's content is hashed. Of a larger file only the size and the time are compared.
	maxHashedBytes = 4 << 20
	// reloadTimeout limits one reload.
	reloadTimeout = time.Minute
)

// moduleWatcher makes a worker reload its module after SIGHUP, and with --watch after a change of the files. Changed files must be stable for one
// interval, because editors and copies write in several steps. Each worker reads its own files: a module from another worker could differ from the
// module that the next restart reads.
type moduleWatcher struct {
	paths    []string
	poll     bool // --watch is set
	interval time.Duration
	worker   control.Modules
	log      *slog.Logger
	loaded   [sha256.Size]byte // fingerprint of the module that the worker runs, or has refused

	problem     string // why the worker has refused the module; empty if it has not
	lastReload  time.Time
	restartsFor restarter     // may be nil
	generated   func() []byte // nil unless the program has a module built in
}

// A restarter gets the changes of a reload, and reports whether it starts the worker again for those that are refused.
type restarter func([]control.ModuleChange) bool

// newModuleWatcher returns a watcher that takes the present content of the files as loaded.
func newModuleWatcher(paths []string, poll bool, interval time.Duration, log *slog.Logger) *moduleWatcher {
	w := &moduleWatcher{paths: paths, poll: poll, interval: interval, log: log}
	w.loaded = w.fingerprint()
	return w
}

// include makes the watcher also look at a generated module, and take its present text as loaded.
func (w *moduleWatcher) include(generated func() []byte) {
	w.generated = generated
	w.loaded = w.fingerprint()
}

// run watches until ctx is done.
func (w *moduleWatcher) run(ctx context.Context) {
	hangups := make(chan os.Signal, 1)
	if !hasTerminal() {
		signal.Notify(hangups, syscall.SIGHUP)
		defer signal.Stop(hangups)
	}
	var ticks <-chan time.Time
	if w.poll {
		tick := time.NewTicker(w.interval)
		defer tick.Stop()
		ticks = tick.C
	}
	seen := w.loaded
	for {
		select {
		case <-ctx.Done():
			return
		case <-hangups:
			w.loaded, w.problem = w.fingerprint(), "" // after SIGHUP a known problem is logged again
			seen = w.loaded
			w.reload(ctx)
		case <-ticks:
			now := w.fingerprint()
			stable := now == seen
			seen = now
			retry := w.problem != "" && time.Since(w.lastReload) > refusedRetryInterval
			if (now != w.loaded || retry) && stable && w.reload(ctx) {
				w.loaded = now
			}
		}
	}
}

// hasTerminal reports whether the process has a controlling terminal. For such a process SIGHUP means that the terminal is closed, and must end it.
func hasTerminal() bool {
	f, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	_ = f.Close()
	return true
}

// reload asks the worker to reload, and reports whether the worker has read the files. A worker that is still starting does not read them.
func (w *moduleWatcher) reload(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	done, err := w.worker.Reload(ctx, control.Reload{})
	before := w.problem
	w.problem, w.lastReload = done.Problem, time.Now()
	switch {
	case errors.Is(err, control.ErrNotRunning):
		return false
	case err != nil:
		if ctx.Err() == nil {
			w.log.Warn("the module files could not be read again, trying again", "error", err)
		}
		return false
	case w.restartsFor != nil && w.restartsFor(done.Changes):
	case done.Problem != "" && done.Problem == before: // the problem is in the log already
	case done.Problem != "":
		w.log.Error("the module is not changed, the worker continues with the old one", "problem", done.Problem)
	case !done.Applied:
		w.log.Info("the module files say the same as before")
	}
	return true
}

// fingerprint hashes the names and contents of all module files. It follows symbolic links, such as those of a Kubernetes ConfigMap.
func (w *moduleWatcher) fingerprint() [sha256.Size]byte {
	sum := sha256.New()
	if w.generated != nil {
		sum.Write(w.generated())
	}
	for _, file := range module.Files(w.paths, module.Options{}) {
		fmt.Fprintf(sum, "\n%s\n", file)
		if err := addContent(sum, file); err != nil {
			fmt.Fprintf(sum, "%v\n", err)
		}
	}
	return [sha256.Size]byte(sum.Sum(nil))
}

func addContent(to io.Writer, file string) error {
	info, err := os.Stat(filepath.Clean(file))
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() { // opening a pipe again would wait for a writer
		return fmt.Errorf("%s is no regular file", file)
	}
	f, err := os.Open(filepath.Clean(file))
	if err != nil {
		return err
	}
	defer f.Close()
	if info.Size() > maxHashedBytes {
		fmt.Fprintf(to, "%d %s", info.Size(), info.ModTime())
		return nil
	}
	_, err = io.Copy(to, f)
	return err
}
