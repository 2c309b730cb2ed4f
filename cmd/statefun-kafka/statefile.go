package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// stateFileFlags are those of state export and state import.
type stateFileFlags struct {
	application applicationFlags
	workDir     string
}

func (f *stateFileFlags) add(cmd *cobra.Command) {
	f.application.add(cmd.Flags())
	cmd.Flags().StringVar(&f.workDir, "work-dir", "", "folder for temporary files, which need the size of the state; default: the system's")
}

// runOnApplication finds the application on its cluster, runs do, and prints the report of do as JSON or with printText. The report goes to
// standard error if stdoutTaken says that the command writes its file to standard output.
func runOnApplication[R any](
	ctx context.Context, p *program, flags *stateFileFlags, stdoutTaken bool, do func(*openedApplication) (*R, error), printText func(io.Writer, *R) error,
) (*R, error) {
	app, err := flags.application.open(p)
	if err != nil {
		return nil, err
	}
	cl, err := app.connect(ctx)
	if err != nil {
		return nil, err
	}
	err = app.discoverTopics(ctx, cl)
	cl.Close()
	if err != nil {
		return nil, err
	}
	report, err := do(app)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) { // which request Ctrl-C has cancelled is of no use to the user
		return nil, errors.New("interrupted: to resume, run the same command again")
	}
	if err != nil {
		return nil, err
	}
	out := p.out
	if stdoutTaken {
		out = p.err
	}
	if app.asJSON {
		return report, printDocument(out, report)
	}
	return report, printText(out, report)
}

// runStates runs state export or state import. The command fails if values were refused.
func runStates(ctx context.Context, p *program, flags *stateFileFlags, stdoutTaken bool, do func(context.Context, statefile.Config) (*statefile.Report, error)) error {
	report, err := runOnApplication(ctx, p, flags, stdoutTaken, func(app *openedApplication) (*statefile.Report, error) {
		return do(ctx, statefile.Config{
			Module: app.module, Reading: app.reading, Producing: app.producing, WorkDir: flags.workDir, DialRegistry: p.network.dial,
			Progress: func(s offline.Progress) { fmt.Fprintln(p.err, progressLine(s)) },
		})
	}, printStateFile)
	if err == nil && report.Refused > 0 {
		return errReported
	}
	return err
}

func printCount(out io.Writer, count int64, text string) {
	if count > 0 {
		fmt.Fprintf(out, "\n%s %s\n", number(count), text)
	}
}

// printLeftOut says what an application has beside its states.
func printLeftOut(out io.Writer, r *statefile.Report) {
	if len(r.LeftOut) > 0 {
		fmt.Fprintln(out, "\nThe file has only states; statefun-kafka backup keeps these too. In another application that imports the file:")
	}
	for _, l := range r.LeftOut {
		fmt.Fprintf(out, "  %s %s are missing: %s\n", number(l.Count), l.What, l.Loss)
	}
	if r.Uncounted != "" {
		fmt.Fprintf(out, "\nwarning: it is unknown how many messages wait in the mailbox, and the file does not have them: %s\n", oneLine(r.Uncounted))
	}
}

func printStateFile(out io.Writer, r *statefile.Report) error {
	what := map[bool]string{true: "checked", false: r.Command + "ed"}[r.DryRun]
	fmt.Fprintf(out, "application %s: %d states %s, %d bytes, %.1f s\n", r.Application, r.Values, what, r.Bytes, float64(r.TookMs)/1000)
	if len(r.States) > 0 {
		fmt.Fprintln(out)
		t := newTable("FUNCTION", "STATE", "TYPE", "VALUES", "BYTES")
		for _, s := range r.States {
			t.add(wording.ShellWord(s.Function), wording.ShellWord(s.State), oneLine(s.Type), number(s.Values), number(s.Bytes))
		}
		if err := t.print(out); err != nil {
			return err
		}
	}
	if r.Command == "export" {
		printLeftOut(out, r)
	} else {
		printCount(out, r.Inputs, "waiting messages come with them")
		printCount(out, r.Delayed, "delayed messages come with them")
	}
	for _, more := range []struct {
		count int64
		text  string
	}{
		{r.Deleted, "keys have no value any more: their states are deleted"},
		{r.Hidden, "records at the end of the topic are not read, because a transaction is open before them: import it again when that has ended"},
		{r.Expired, "of them have an expiry time that is over: they are gone if their functions still declare it"},
		{r.Expiring, "states expire some time after their last use, which only the functions know: it counts from when they write them next"},
		{r.WebRequests, "kept answers and Idempotency-Keys of web clients are not imported: a request that is repeated takes effect again"},
		{r.Refused, "states were refused:"},
	} {
		printCount(out, more.count, more.text)
	}
	for _, problem := range r.Problems {
		fmt.Fprintf(out, "  %s\n", oneLine(problem))
	}
	for _, topic := range slices.Sorted(maps.Keys(r.Positions)) {
		fmt.Fprintf(out, "\ntopic %s resumes at offsets %s\n", wording.ShellWord(topic), strings.Trim(fmt.Sprint(r.Positions[topic]), "[]"))
	}
	for _, fn := range r.Unserved {
		fmt.Fprintf(out, "\nwarning: no endpoint of the module serves function %s\n", wording.ShellWord(fn))
	}
	for _, fn := range r.Stateless {
		fmt.Fprintf(out, "\nwarning: function %s has no such states\n", wording.ShellWord(fn))
	}
	return nil
}
