// Command chaos runs workers on a real Kafka, of one broker or of three, under random load, lets faults fall on workers,
// disks, functions, network and brokers, and compares everything that is left with a model.
//
// The workers of a run are processes of the command, or programs on package embedded: the same application with some functions
// in the process and the others remote, an ingress that the programs fill themselves, and a sink. What a program appended and
// what its sink got it writes to files that outlive it.
//
// In runs with an even seed the remote functions take many calls in one request. In half of the runs functions send requests to an HTTP
// service, and in half of them web clients send requests to functions, as the seed says.
//
// With --workflows, a saga in Python runs beside the load, and a second version of its code is deployed while the faults fall.
//
// Everything random follows from a seed, which is printed; the same seed gives the same load and the same faults at the
// same times, as far as processes repeat.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

// options are the command's flags.
type options struct {
	Seed                uint64
	Fleet, Functions    string
	Runs, Rate, Jobs    int
	Load                time.Duration
	Faults, Brokers     string
	Worker, Dir, Output string
	Earlier             string
	LogLevel            string
	Settings            []string
	Keep, List          bool
	Workflows           bool
	All, Resume         bool

	kinds  []kind
	faults []fault
	given  string   // the flags that a repetition of a run needs
	python []string // see findPython
	noBox  error    // why this machine has no small disks
}

// defaultRuns is enough runs for each kind of fault to fall.
const defaultRuns = 30

const usage = `Usage: go run ./test/chaos [flags]

Each run starts workers on a real Kafka, gives them random trees of commands over aligned and unaligned ingress topics,
lets 2 to 4 faults fall on them, waits until everything is done, and then checks that every effect happened exactly once
and in order, that functions, changelog and disks agree on every state, that no transaction is open on any topic, and that
a restore on an empty disk equals the folders. Where workers are
embedded programs, also that each record that was told to be durable by Append came out once, and that the sink got every
entry, in order and under one id. Where functions ask an HTTP service, that each committed request had one effect and one
answer. Where web clients ask functions, that each request had one effect and the answer that was committed, also one without a key
that was sent again after a 503. Where the log of an ingress was cut off, every record that is left in it must be done once.
Each run has deadlines and windows, whose timers must not overtake a record that Kafka had acknowledged more than 250 ms before they were due.
Random operations on maps must give the results of a plain sorted map.
With workflows, that each run of a saga ended with one result, that each ticket was charged once, and that no seat is held without one.
Also that each step kept its key and acted only on committed results, and that the topic of runs has each run once.
While work stands still, status --check must fail, and in the end it must pass. Some runs end with a slow or a silent broker under a light
load, where commits and timers must keep up with a plain producer.

  go run ./test/chaos                                        30 runs on all brokers
  go run ./test/chaos --all                                  all that make chaos runs
  go run ./test/chaos --all --seed 7 --resume                go on after an interruption
  go run ./test/chaos --runs 5 --brokers 4.4.0 --seed 7
  go run ./test/chaos --runs 7 --brokers 4.4.0x3             on three brokers, with faults that need them
  go run ./test/chaos --runs 2 --brokers 4.4.0x3 --faults log-cut       unclean elections of ingress topics
  go run ./test/chaos --runs 4 --faults stall,net-cut
  go run ./test/chaos --fleet embedded                       programs on package embedded as workers
  go run ./test/chaos --fleet command --functions python     functions on this project's Python SDK
  go run ./test/chaos --fleet command --functions python --workflows    and a saga, of which a second version is deployed
  go run ./test/chaos --list                                 the kinds of faults

It needs Go, Java and Maven, and gets Kafka by itself. Exit codes: 0 all runs are good, 1 one is not, 2 wrong usage.

Flags:
`

func (o *options) check() error {
	switch {
	case o.Runs < 1 || o.Rate < 1 || o.Jobs < 1 || o.Load < time.Second:
		return errors.New("--runs, --rate and --jobs must be at least 1, --load at least 1s")
	case !slices.Contains([]string{fleetCommand, fleetEmbedded, fleetBoth}, o.Fleet):
		return fmt.Errorf("--fleet is %q, want %s, %s or %s", o.Fleet, fleetCommand, fleetEmbedded, fleetBoth)
	case o.Resume && (!o.All || o.Seed == 0):
		return errors.New("--resume needs --all, and the --seed of the suite that was interrupted")
	case o.All && (o.Faults != "" || o.Worker != ""):
		return errors.New("--all tests this checkout under all faults, so it takes neither --faults nor --worker")
	case o.Output != "text" && o.Output != "json":
		return fmt.Errorf("--output is %q, want text or json", o.Output)
	case o.Earlier != "" && o.Fleet != fleetCommand:
		return fmt.Errorf("--earlier needs --fleet %s", fleetCommand)
	case o.Functions != functionsGo && o.Functions != functionsPython:
		return fmt.Errorf("--functions is %q, want %s or %s", o.Functions, functionsGo, functionsPython)
	case o.Functions == functionsPython && o.Fleet != fleetCommand: // functions of embedded programs write to a sink, which the SDK cannot
		return fmt.Errorf("--functions %s needs --fleet %s", functionsPython, fleetCommand)
	case o.Workflows && o.Functions != functionsPython:
		return fmt.Errorf("--workflows needs --functions %s", functionsPython)
	}
	return nil
}

func parseFlags(arguments []string) (o options, err error) {
	flags := flag.NewFlagSet("chaos", flag.ContinueOnError)
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), usage)
		flags.PrintDefaults()
	}
	flags.Uint64Var(&o.Seed, "seed", 0, "seed of the first run, the next ones have the next numbers; 0 takes one from the clock")
	flags.IntVar(&o.Runs, "runs", defaultRuns, "how many runs, spread over the brokers")
	flags.IntVar(&o.Jobs, "jobs", 1, "how many kinds of brokers have their runs at once")
	flags.IntVar(&o.Rate, "rate", 100, "ingress records a second; each leads to some three inputs")
	flags.DurationVar(&o.Load, "load", 18*time.Second, "how long the load of a run lasts")
	flags.StringVar(&o.Faults, "faults", "", "only these kinds of faults, as a list with commas")
	flags.StringVar(&o.Brokers, "brokers", strings.Join(kindNames(), ","), "brokers to run on; tv1 means transaction.version 1, x3 a cluster of three, noids one that tells no topic ids, limits one that refuses settings of topics")
	flags.StringVar(&o.Fleet, "fleet", fleetBoth, "what workers are: command, embedded (programs with Go functions, an ingress from Go and a sink), or both, run by run")
	flags.StringVar(&o.Functions, "functions", functionsGo, "SDK of the function process: go, the official one, or python, this project's")
	flags.StringVar(&o.Worker, "worker", "", "the worker's program; default: built from this repository")
	flags.StringVar(&o.Earlier, "earlier", "", "program of the previous release, which every second worker runs")
	flags.StringVar(&o.Dir, "dir", "", "where to make the folder of logs and data; default: the system's")
	flags.StringVar(&o.Output, "output", "text", "text or json; progress goes to standard error")
	flags.StringVar(&o.LogLevel, "log-level", "info", "of the workers")
	flags.BoolVar(&o.Workflows, "workflows", false, "run a saga beside the load, on at least three workers, and deploy a second version of it")
	flags.BoolVar(&o.All, "all", false, "go on with runs with workflows and with Python functions, and with the engine's simulation; keep the results in bin/chaos")
	flags.BoolVar(&o.Resume, "resume", false, "with --all and --seed: make only the runs that have no result yet, and bad ones if the checkout has changed")
	flags.BoolVar(&o.Keep, "keep", false, "keep the logs of good runs too")
	flags.BoolVar(&o.List, "list", false, "list the kinds of faults")
	flags.Func("setting", "line of the module's application document, like commitInterval: 50ms; may be repeated; without any some runs have a standby", func(s string) error {
		o.Settings = append(o.Settings, s)
		return nil
	})
	if err := flags.Parse(arguments); err != nil {
		return o, err
	}
	if flags.NArg() > 0 {
		return o, fmt.Errorf("unknown argument %q; see --help", flags.Arg(0))
	}
	if err := o.check(); err != nil {
		return o, err
	}
	for _, name := range strings.Split(o.Brokers, ",") {
		k, err := findKind(strings.TrimSpace(name))
		if err != nil {
			return o, fmt.Errorf("--brokers: %w", err)
		}
		o.kinds = append(o.kinds, k)
	}
	if o.faults, err = chooseFaults(o.Faults); err != nil {
		return o, err
	}
	if o.Seed == 0 {
		o.Seed = uint64(time.Now().UnixMilli())
	}
	flags.Visit(func(f *flag.Flag) {
		if slices.Contains([]string{"load", "rate", "faults", "fleet", "functions", "earlier", "worker"}, f.Name) {
			o.given += fmt.Sprintf(" --%s %s", f.Name, f.Value)
		}
	})
	if o.Workflows {
		o.given += " --workflows"
	}
	for _, s := range o.Settings {
		o.given += fmt.Sprintf(" --setting %q", s)
	}
	return o, nil
}

// The exit codes.
const (
	exitGood = iota
	exitBad
	exitUsage
)

func main() {
	serveIfAsked()
	os.Exit(chaos(os.Args[1:]))
}

// The suite starts its own program as other processes of a run too.
const (
	modeFunctions = "functions"
	modeProgram   = "program"
)

// serveIfAsked is the whole life of such a process, by its first argument.
func serveIfAsked() {
	if len(os.Args) < 2 {
		return
	}
	serve, is := map[string]func([]string) error{modeFunctions: serveFunctions, modeProgram: serveProgram}[os.Args[1]]
	if !is {
		return
	}
	if err := serve(os.Args[2:]); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", os.Args[1], err)
		os.Exit(exitBad)
	}
	os.Exit(exitGood)
}

func chaos(arguments []string) int {
	o, err := parseFlags(arguments)
	if errors.Is(err, flag.ErrHelp) {
		return exitGood
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		return exitUsage
	}
	if o.List {
		list()
		return exitGood
	}
	for _, k := range o.kinds {
		if len(fitting(o.faults, k.brokers)) == 0 {
			fmt.Fprintf(os.Stderr, "chaos: none of --faults %s can fall on %s, which is %d broker\n", o.Faults, k.name, k.brokers)
			return exitUsage
		}
	}
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	r, err := play(ctx, o)
	if err == nil || len(r.Runs) > 0 {
		write := r.writeText
		if o.Output == "json" {
			write = r.writeJSON
		}
		err = errors.Join(err, write(os.Stdout))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
	}
	if err != nil || !r.good() {
		return exitBad
	}
	return exitGood
}

// play makes all runs in a folder that stays when one of them is bad.
func play(ctx context.Context, o options) (r report, err error) {
	o.noBox = boxes()
	if o.noBox != nil {
		fmt.Fprintln(os.Stderr, "chaos: without disk-full, this machine has no small disks for everyone:", o.noBox)
	}
	dir, err := os.MkdirTemp(o.Dir, "statefun-chaos-")
	if err != nil {
		return report{}, fmt.Errorf("make a folder for the runs: %w", err)
	}
	fmt.Fprintf(os.Stderr, "seed %d, logs in %s\n", o.Seed, dir)
	s := suite{options: o, progress: os.Stderr, dir: dir, worker: o.Worker}
	if o.All {
		r, err = s.playAll(ctx)
	} else {
		var runs []outcome
		runs, err = s.play(ctx, o)
		r = newReport(o, runs)
	}
	if err == nil && r.good() && !o.Keep {
		err = os.RemoveAll(dir)
	}
	return r, err
}

func list() {
	t := tabwriter.NewWriter(os.Stdout, 0, 4, 2, ' ', 0)
	for _, f := range catalogue {
		fmt.Fprintf(t, "%s\t%s\n", f.name, f.text)
	}
	_ = t.Flush()
}
