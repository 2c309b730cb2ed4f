// Command statefun-kafka runs stateful functions on Kafka: it reads the flags and the module, starts what a command needs, and
// turns a signal into a clean stop.
//
// Each command is in a file of its own. A command returns an error and prints nothing of it; execute prints it and chooses the
// exit code: 0 a clean end, 1 a failure while running, 2 wrong usage or an invalid module. The commands that ask a running
// application have more of them, in failure.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// The exit codes. A second signal ends the process with 128 and the signal's number, as a shell does.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
)

func main() {
	ctx, release := stopOnSignal(context.Background(), os.Exit)
	code := execute(ctx, program{in: os.Stdin, out: os.Stdout, err: os.Stderr, lookupEnv: os.LookupEnv, version: version}, os.Args[1:])
	release()
	os.Exit(code)
}

// program is the outside world of a command, so that tests run commands inside their own process.
type program struct {
	in        io.Reader
	out, err  io.Writer
	lookupEnv func(string) (string, bool)
	version   string       // as the build has set it; Execute fills in an empty one
	log       *slog.Logger // set before a command runs, from the flags
	network   network
	// chosen are the flags that chose the application, and bare is set when that was done without a module; see advice.
	chosen string
	bare   bool
}

// network is how a command reaches other programs and is reached by them. The zero value is the system's network; tests have one in memory.
type network struct {
	dial          func(ctx context.Context, network, address string) (net.Conn, error)
	listen        func(network, address string) (net.Listener, error)
	clientOptions []kgo.Opt
}

// errReported ends a command whose output has said already what is wrong.
var errReported = errors.New("reported")

// execute runs one command line and returns the exit code.
func execute(ctx context.Context, p program, args []string) int {
	return p.execute(ctx, newRoot(&p), args)
}

func (p *program) execute(ctx context.Context, root *cobra.Command, args []string) int {
	out := &checkedOutput{Writer: p.out}
	p.out, p.version = out, versionText(p.version)
	running := false // the command line was valid, so an error is the command's own
	p.prepareRoot(root, &running)
	root.SetArgs(args)
	cmd, err := misread(root, args)
	if err == nil {
		cmd, err = root.ExecuteContextC(ctx)
	}
	if lost := out.fault.Load(); lost != nil && (err == nil || errors.Is(err, errReported) || errors.Is(err, *lost)) {
		fmt.Fprintln(p.err, "statefun-kafka: the output could not be written; what the command has changed stays changed:", *lost)
		return exitFailure
	}
	if err == nil {
		return exitOK
	}
	var usage usageError
	var invalid module.Errors
	if !errors.Is(err, errReported) {
		fmt.Fprintln(p.err, "statefun-kafka:", wording.Visible(p.say(err)))
	}
	p.printFailure(cmd, args, err, running)
	switch {
	case !running || errors.As(err, &usage):
		fmt.Fprintf(p.err, "see '%s --help'\n", cmd.CommandPath())
		return exitUsage
	case errors.As(err, &invalid):
		return exitUsage
	}
	return exitCodeOf(err)
}

func newRoot(p *program) *cobra.Command {
	root := &cobra.Command{
		Use:   "statefun-kafka",
		Short: "Stateful functions on Kafka",
		Long: `Run stateful functions on Kafka. You need a Kafka cluster, and functions that are served over HTTP.

The file module.yaml connects topics and functions, and has the URLs of the functions.
Every flag can also be set as an environment variable: --state-dir is STATEFUN_STATE_DIR.
Flags override environment variables, and both override the module.`,
		Example: `  statefun-kafka dev --module module.yaml                         # worker and broker in one process
  statefun-kafka send --module module.yaml ada=hello              # write a record to the ingress topic
  statefun-kafka tail --module module.yaml --topic greetings      # read the output of the functions
  statefun-kafka run --module module.yaml --brokers kafka:9092    # a worker on a real Kafka`,
	}
	root.SetHelpCommandGroupID("run")
	root.SetCompletionCommandGroupID("run")
	addGroup(root, "run", "Run an application, and set it up:",
		newRun(p), newDev(p), newBroker(p),
		newValidate(p), newTopics(p), newDoctor(p), newRehearse(p), newHealth(p),
		newSend(p), newTail(p), newBench(p),
		newRescale(p), newBackup(p), newRestore(p),
		newVersion(p), newMan())
	addGroup(root, "inspect", "Inspect a running application:",
		newStatus(p), newFunctions(p), newAddresses(p), newAddress(p), newCalls(p), newDeadLetters(p),
		newBacklog(p), newWorkers(p), newPartitions(p), newEvents(p), newAudit(p))
	addGroup(root, "change", "Change a running application:", slices.Concat(newRetrySkipPauseResume(p), newReplayDrop(p), []*cobra.Command{
		newState(p, newStateExport(p), newStateImport(p)), newTimers(p), newRequests(p), newOperations(p), newReload(p),
	})...)
	return root
}

// addGroup adds commands that the help lists under one title.
func addGroup(root *cobra.Command, id, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: id, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = id
		root.AddCommand(cmd)
	}
}

// prepareRoot gives the root command what all commands share: the streams, the version, the log flags, and flags from the environment.
// The root command sets running when it has found the flags valid.
func (p *program) prepareRoot(root *cobra.Command, running *bool) {
	var logs logFlags
	logs.add(root.PersistentFlags())
	root.SetIn(p.in)
	root.SetOut(p.out)
	root.SetErr(p.err)
	root.SilenceErrors, root.SilenceUsage, root.Version = true, true, p.version
	root.SetVersionTemplate(versionLine(root.Version) + "\n")
	root.SetFlagErrorFunc(flagFault)
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) (err error) {
		if err := readEnvironment(cmd.Flags(), p.lookupEnv); err != nil {
			return err
		}
		if err := checkFlags(cmd.Flags()); err != nil {
			return err
		}
		p.log, err = logs.logger(p.err)
		*running = err == nil
		return err
	}
}
