// Package clitest runs command lines of statefun-kafka inside a test's process, on a network in memory. It also has the brokers, functions and
// applications that the tests of several groups of commands need.
//
// It imports all commands, so the tests below internal/cli that use it are in external test packages.
package clitest

import (
	"context"
	"io"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/cli/commands"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The exit codes, as the help of the commands promises them to scripts.
const (
	ExitOK          = 0
	ExitFailure     = 1
	ExitUsage       = 2
	ExitUnavailable = 3
	ExitForbidden   = 4
	ExitNotFound    = 5
	ExitConflict    = 6
	ExitPartial     = 7
	ExitUnknown     = 8
)

// Command is a command line under way in this process.
type Command struct {
	Out, Err *Output
	Stop     context.CancelFunc // what a first signal does
	code     chan int
}

// Setting changes the outside world of a command.
type Setting func(*cli.Program)

// WithInput gives a command its standard input.
func WithInput(s string) Setting { return func(p *cli.Program) { p.In = strings.NewReader(s) } }

// WithEnv gives a command environment variables, as pairs of name and value.
func WithEnv(pairs ...string) Setting {
	return func(p *cli.Program) {
		p.LookupEnv = func(name string) (string, bool) {
			for i := 0; i < len(pairs); i += 2 {
				if pairs[i] == name {
					return pairs[i+1], true
				}
			}
			return "", false
		}
	}
}

// NewProgram is the outside world of a command: no input, no environment, no output, and the network in memory.
func NewProgram(settings ...Setting) *cli.Program {
	p := &cli.Program{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Log: slog.New(slog.DiscardHandler), Network: InMemory}
	WithEnv()(p)
	for _, s := range settings {
		s(p)
	}
	return p
}

// Start starts a command line, and stops it when the test ends.
func Start(t *testing.T, args []string, settings ...Setting) *Command {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	c := &Command{Out: NewOutput(), Err: NewOutput(), Stop: cancel, code: make(chan int, 1)}
	p := NewProgram(settings...)
	p.Out, p.Err = c.Out, c.Err
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.code <- p.Execute(ctx, commands.NewRoot(p), args)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return c
}

// Wait returns the exit code. A command that is slow tells of its progress: one that says nothing for a minute hangs.
func (c *Command) Wait(t *testing.T) int {
	t.Helper()
	for said := ""; ; {
		select {
		case code := <-c.code:
			return code
		case <-time.After(wait.Patience):
			now := c.Out.String() + c.Err.String()
			if now == said {
				t.Fatalf("the command did not end:\n%s", now)
			}
			said = now
		}
	}
}

// Run runs a command to its end and fails the test when it does not end with the code.
func Run(t *testing.T, want int, args []string, settings ...Setting) (out, err string) {
	t.Helper()
	c := Start(t, args, settings...)
	if code := c.Wait(t); code != want {
		t.Fatalf("%v ended with %d, want %d:\n%s%s", args, code, want, c.Out, c.Err)
	}
	return c.Out.String(), c.Err.String()
}

// SkipTo2027 moves the virtual clock, which begins in 2000, behind the dates in test data. Call it before anything runs that has a ticker.
func SkipTo2027() {
	if virtual.Enabled() {
		time.Sleep(time.Until(time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)))
	}
}

// Main is the TestMain of a package whose tests run commands.
func Main(m *testing.M) {
	// The first Notify of a process starts goroutines that never end, which must not happen on a virtual clock.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
	log.SetOutput(io.Discard) // the SDK logs every registration
	os.Exit(m.Run())
}
