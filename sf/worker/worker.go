// Package worker makes an application a whole program: the command statefun-kafka, with the functions
// and their module built in.
//
//	func main() { worker.Main(app) }
//
// These commands run the application:
//
//	dev     a worker with a Kafka in memory and the console, rebuilt when a source file is saved
//	run     a worker that calls the functions in its own process
//	serve   a server of the functions, for separate workers
//	module  prints the module for those workers
//	check   replays the running workflows of a state export against this code
//
// All other commands of statefun-kafka work too, and need no module file. With --module, files add to
// the generated module or override its keys.
//
// This package is apart from package sf because it links the worker, its store and its Kafka client.
package worker

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/cli/commands"
	"github.com/statefun-kafka/statefun-kafka/internal/headroom"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/serving"
)

// Main runs the command line of the process, and ends the process with the command's exit code. The
// first SIGINT or SIGTERM drains the command, and a second one ends it at once.
//
// After a rebuild, dev starts the new program as a second process. So the code before Main runs again.
func Main(app *sf.App) {
	if reportFile := os.Getenv(reportVariable); reportFile != "" {
		os.Exit(serveForDev(app, reportFile))
	}
	headroom.Manage()
	ctx, release := cli.StopOnSignal(context.Background(), os.Exit)
	code := execute(ctx, app, os.Args[1:], ownSources())
	release()
	os.Exit(code)
}

// Run runs a command line such as "run", "--brokers", "kafka:9092" until it ends or ctx does, and returns
// the exit code. It is for a program that has other work too, and for tests. It leaves SIGINT and SIGTERM
// to the caller, and its dev does not rebuild the program.
func Run(ctx context.Context, app *sf.App, args ...string) int { return execute(ctx, app, args, nil) }

// execute runs a command line. Without sources, dev does not rebuild.
func execute(ctx context.Context, app *sf.App, args []string, from *sources) (code int) {
	declared, err := sf.PlanOf(app)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return cli.ExitUsage
	}
	a := newApplication(declared)
	root := commands.NewRoot(a.program)
	for _, cmd := range root.Commands() {
		a.adapt(cmd, from)
	}
	for _, c := range serving.Commands {
		// These parse their own flags, so that they are the same as with sf.Main.
		cmd := &cobra.Command{Use: c.Name, Short: c.Short, GroupID: "run", DisableFlagParsing: true}
		cmd.Run = func(_ *cobra.Command, flags []string) { code = c.Run(ctx, declared, flags) }
		cmd.SetHelpFunc(func(*cobra.Command, []string) { c.Run(ctx, declared, []string{"--help"}) })
		root.AddCommand(cmd)
	}
	root.Use, root.Long = serving.ProgramName(), fmt.Sprintf(rootHelp, declared.Name)
	renameExamples(root, strings.NewReplacer("statefun-kafka ", root.Use+" ", " --module module.yaml", ""))
	if failed := a.program.Execute(ctx, root, append([]string{}, args...)); failed != cli.ExitOK { // With nil, cobra reads os.Args.
		return failed
	}
	return code
}

const rootHelp = `Run and operate the application %s. Its functions and its module are built in.

With --module, files add to that module or override its keys.
Except for serve, module and check, every flag can also be set as an environment variable: --state-dir is STATEFUN_STATE_DIR.`

func renameExamples(cmd *cobra.Command, names *strings.Replacer) {
	cmd.Example = names.Replace(cmd.Example)
	for _, below := range cmd.Commands() {
		renameExamples(below, names)
	}
}
