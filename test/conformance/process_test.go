package conformance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// child is the program under test, started with some command.
type child struct{ *process.Worker }

// launch starts the program; it dies with this one. Its log is a file of its own in the folder.
func launch(folder, path string, args ...string) (*child, error) {
	w, err := process.StartWorker(args[0], process.LogFile(folder, args[0]), exec.Command(path, args...))
	if err != nil {
		return nil, err
	}
	return &child{w}, nil
}

// logged waits for the last group of a pattern in a line of the log.
func (p *child) logged(pattern string) (string, error) {
	match := p.AwaitMatch(context.Background(), regexp.MustCompile(pattern))
	switch {
	case match != nil:
		return match[len(match)-1], nil
	case p.Ended():
		return "", fmt.Errorf("the process ended (%w) before it logged %s:\n%s", p.Err(), pattern, p.tail())
	}
	return "", fmt.Errorf("the process did not log %s within %v:\n%s", pattern, wait.Patience, p.tail())
}

// text is all that the process wrote.
func (p *child) text() string {
	all, err := os.ReadFile(p.Log)
	if err != nil {
		return err.Error()
	}
	return string(all)
}

// tail is the end of the log.
func (p *child) tail() string { return p.Tail(20) }

// stop asks the process to end, and returns its exit code.
func (p *child) stop() int {
	_ = p.Signal(syscall.SIGTERM)
	if !p.AwaitEnd() {
		p.Kill()
	}
	return p.Code()
}
