package transfer

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/windowtimer"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewStateExport returns the command state export.
func NewStateExport(p *cli.Program) *cobra.Command {
	var flags transferFlags
	var functions []string
	var prefix string
	cmd := &cobra.Command{
		Use:   "export FILE",
		Short: "Write the states of an application to a file",
		Long: `Write the states of an application to a file with one line of JSON for each value. If its name ends in .parquet, the file is one of
Apache Parquet, with one row for each value. - is standard output, and lines in a file whose name ends in .gz are compressed.

The states are read from the changelog topic, so the application may run, and is not slowed down. The file has only states: no
waiting messages, open HTTP requests, pauses, or Idempotency-Keys of web clients. The command says how many of each there are; statefun-kafka
backup keeps them. The file gets its name when it is complete.`,
		Example: `  statefun-kafka state export --module module.yaml states.jsonl
  statefun-kafka state export --module module.yaml states.parquet
  statefun-kafka state export --module module.yaml --function shop/cart --prefix customer- carts.jsonl.gz
  statefun-kafka state export --application-id shop --brokers kafka:9092 states.jsonl   # for a Go program`,
		Args: func(cmd *cobra.Command, args []string) error { return cli.ExactArgs(cmd, args, "FILE") },
		RunE: func(cmd *cobra.Command, args []string) error {
			selection, err := selectionOf(functions, prefix)
			if err != nil {
				return err
			}
			format := statefile.Lines
			if name := strings.TrimSuffix(args[0], cli.GzipSuffix); strings.HasSuffix(name, parquetSuffix) {
				if name != args[0] {
					return cli.Usagef("a Parquet file is compressed inside: give the name %s", name)
				}
				format = statefile.Parquet
			}
			return runStates(cmd.Context(), p, &flags, args[0] == "-", func(ctx context.Context, c statefile.Config) (report *statefile.Report, err error) {
				err = cli.WriteDataFile(p, args[0], func(to io.Writer) error {
					report, err = statefile.Export(ctx, c, selection, format, to)
					return err
				})
				return report, err
			})
		},
	}
	flags.add(cmd)
	cmd.Flags().StringSliceVar(&functions, "function", nil, "only the states of this function, like shop/cart; can be repeated")
	cmd.Flags().StringVar(&prefix, "prefix", "", "only the states of ids that begin with this")
	return cmd
}

const parquetSuffix = ".parquet"

// selectionOf reads the flags --function and --prefix.
func selectionOf(functions []string, prefix string) (statefile.Selection, error) {
	selection := statefile.Selection{Prefix: prefix}
	for _, name := range functions {
		fn, err := protocol.ParseTypeName(name)
		if err != nil {
			return selection, cli.Usagef("--function: %w", err)
		}
		selection.Functions = append(selection.Functions, fn)
	}
	return selection, nil
}

// runStates runs state export or state import. The command fails if values were refused.
func runStates(
	ctx context.Context, p *cli.Program, flags *transferFlags, stdoutTaken bool, do func(context.Context, statefile.Config) (*statefile.Report, error),
) error {
	report, err := runOnApplication(ctx, p, flags, stdoutTaken, func(app *cli.Application) (*statefile.Report, error) {
		return do(ctx, statefile.Config{
			Module: app.Module, Reading: app.Reading, Producing: app.Producing, WorkDir: flags.workDir, DialRegistry: p.Network.Dial,
			Progress: func(s offline.Progress) { fmt.Fprintln(p.Err, progressLine(s)) },
		})
	}, printStateReport)
	if err == nil && report.Refused > 0 {
		return cli.ErrReported
	}
	return err
}

// printCount prints a count that is not zero, with the singular or the plural and the rest of the sentence.
func printCount(out io.Writer, count int64, one, many, rest string) {
	if count == 1 {
		many = one
	}
	if count > 0 {
		fmt.Fprintf(out, "\n%d %s%s\n", count, many, rest)
	}
}

// printLeftOut lists the data of an application that an export does not have.
func printLeftOut(out io.Writer, r *statefile.Report) {
	if len(r.LeftOut) > 0 {
		fmt.Fprintln(out, "\nThe file has only states; statefun-kafka backup keeps these too. Another application that imports the file lacks:")
	}
	for _, l := range r.LeftOut {
		fmt.Fprintf(out, "  %s (%d): %s\n", l.What, l.Count, l.Loss)
	}
	if r.Uncounted != "" {
		fmt.Fprintf(out, "\nwarning: it is unknown how many messages wait in the mailbox, and the file does not have them: %s\n", cli.QuoteUnprintable(r.Uncounted))
	}
}

// printRunningWorkflows says what becomes of runs without the messages that they wait for.
func printRunningWorkflows(out io.Writer, r *statefile.Report) {
	if len(r.Workflows) == 0 {
		return
	}
	fmt.Fprintln(out, "\nwarning: the file has running workflows, but not their timers, or their calls and requests that are under way:")
	for _, w := range r.Workflows {
		example := protocol.Address{Type: protocol.SplitTypeName(w.Function), ID: w.Example}
		fmt.Fprintf(out, "  %s: %s, such as %s\n", wording.ShellWord(w.Function), cli.Count(int(w.Runs), "run"), wording.AddressWord(example.String()))
	}
	fmt.Fprintln(out, "After an import, each run sets its timers again and repeats its open requests and steps with their keys. Its open calls of plain\n"+
		"functions fail, because their outcome is unknown. To move runs as they are, use statefun-kafka backup and restore.")
}

// printOpenWindows says what becomes of windows without their timers.
func printOpenWindows(out io.Writer, r *statefile.Report) {
	if slices.ContainsFunc(r.States, func(s statefile.State) bool { return windowtimer.HasOpenWindows(s.State, s.Type) }) {
		fmt.Fprintln(out, "\nwarning: the file has open windows, but no timers, waiting messages or read positions. After an import, each window waits for its whole\n"+
			"length again, and a record that is read again counts twice. To move windows as they are, use statefun-kafka backup and restore.")
	}
}

func printStateReport(out io.Writer, r *statefile.Report) error {
	what := map[bool]string{true: "checked", false: r.Command + "ed"}[r.DryRun]
	values := cli.Count(int(r.Values-r.Entries), "state")
	if r.Entries > 0 {
		values += " and " + wording.Count(int(r.Entries), "entry of a map", "entries of maps")
	}
	fmt.Fprintf(out, "application %s: %s %s, %d bytes, %.1f s\n", r.Application, values, what, r.Bytes, float64(r.TookMs)/1000)
	if len(r.States) > 0 {
		fmt.Fprintln(out)
		t := cli.NewTable("FUNCTION", "STATE", "TYPE", "VALUES", "BYTES")
		for _, s := range r.States {
			t.Add(wording.ShellWord(s.Function), wording.ShellWord(s.State), cli.QuoteUnprintable(s.Type), cli.BlankIfZero(s.Values), cli.BlankIfZero(s.Bytes))
		}
		if err := t.Print(out); err != nil {
			return err
		}
	}
	if r.Command == "export" {
		printLeftOut(out, r)
	} else {
		printCount(out, r.Inputs, "waiting message comes", "waiting messages come", " with them")
		printCount(out, r.Delayed, "delayed message comes", "delayed messages come", " with them")
	}
	printRunningWorkflows(out, r)
	printOpenWindows(out, r)
	printCount(out, r.Deleted, "key has no value any more: its state is", "keys have no value any more: their states are", " deleted")
	printCount(out, r.Hidden, "record at the end of the topic is", "records at the end of the topic are",
		" not read, because an earlier transaction is open: import the topic again when that has ended")
	printCount(out, r.Expired, "of them has", "of them have", " an expiry time that is over: such a state is gone if its function still declares it")
	printCount(out, r.Expiring, "state expires some time after its", "states expire some time after their",
		" last use, which only the functions know: it counts from the next write")
	printCount(out, r.WebRequests, "kept answer or Idempotency-Key of a web client is", "kept answers and Idempotency-Keys of web clients are",
		" not imported: a request that is repeated takes effect again")
	printCount(out, r.StrayKeys, "state has", "states have", " a key, which is ignored: an entry of a map needs keyType and entryType in place of type")
	if r.MapsUnchecked {
		fmt.Fprintf(out, "\nwarning: without the right to read topic %s, maps were not looked for: the import refuses a plain state for a map\n", r.Changelog)
	}
	printCount(out, r.Refused, "state was", "states were", " refused:")
	for _, problem := range r.Problems {
		fmt.Fprintf(out, "  %s\n", cli.QuoteUnprintable(problem))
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
