package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
)

type rescaleFlags struct {
	application                          cli.ApplicationFlags
	partitions                           int32
	workDir                              string
	fence                                bool
	dryRun, verifyOnly, abort, deleteOld bool
}

// NewRescale returns the command rescale.
func NewRescale(p *cli.Program) *cobra.Command {
	var flags rescaleFlags
	cmd := &cobra.Command{
		Use:   "rescale",
		Short: "Change the number of partitions of a stopped application",
		Long: `Change the number of partitions of a stopped application.

Rescale copies the state, waiting messages, delayed messages, read positions and unread messages to new topics that have the
new number of partitions. It reads the copy back, compares it, and then switches to the new topics in one transaction.
If a run is interrupted, run the same command again. Until the rescale is complete no worker can start; --abort undoes it.

If partitions were added to the application's own topics, for example with kafka-topics.sh --alter, workers refuse to start. Rescale repairs
this, with the present or any other number of partitions. If only one of the topics was changed, this needs the right Alter on the other.

Workers of versions before this check continued without the state, so an address may have two states. Rescale, and restore of a backup of such
an application, keep the older one, which has the history up to the change, and the waiting and delayed messages of both. They write the
other states to APPLICATION-second-states-TIME.jsonl in the current folder, for "state import" after the repair if you prefer them.

The old topics are kept until you run --delete-old. If the module sets partitions, change the number there too.
For a Go program, which has no module, give --application-id and --brokers.
The exit code is 1 if a run is refused or fails, or if --verify-only finds a difference.`,
		Example: `  statefun-kafka rescale --module module.yaml --partitions 12 --dry-run   # show what would be moved, and what prevents it
  statefun-kafka rescale --module module.yaml --partitions 12
  statefun-kafka rescale --module module.yaml --verify-only               # compare again, before the first worker starts
  statefun-kafka rescale --module module.yaml --abort                     # undo an interrupted rescale
  statefun-kafka rescale --module module.yaml --delete-old                # once the application runs well
  statefun-kafka rescale --application-id shop --brokers kafka:9092 --partitions 12   # for a Go program`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runRescale(cmd.Context(), p, flags) },
	}
	flags.application.Add(cmd.Flags())
	cmd.Flags().Int32Var(&flags.partitions, "partitions", 0, "the new number of partitions")
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "write nothing: show the rows of each partition, and what prevents the rescale")
	cmd.Flags().BoolVar(&flags.verifyOnly, "verify-only", false, "compare the topics of the last rescale with the old ones")
	cmd.Flags().BoolVar(&flags.abort, "abort", false, "undo an incomplete rescale")
	cmd.Flags().BoolVar(&flags.deleteOld, "delete-old", false, "delete the old topics of complete rescales")
	cmd.Flags().BoolVar(&flags.fence, "fence", false, "abort open transactions of workers that are gone; without it they prevent the rescale")
	cmd.Flags().StringVar(&flags.workDir, "work-dir", "", "folder for temporary files, which need twice the size of the state; default: the system's")
	return cmd
}

func runRescale(ctx context.Context, p *cli.Program, flags rescaleFlags) error {
	_, outputErr := flags.application.Output.IsJSON()
	command, err := flags.command()
	if err := cmp.Or(outputErr, err); err != nil {
		return err
	}
	app, err := flags.application.Open(p)
	if err != nil {
		return err
	}
	cl, err := app.Connect(ctx)
	if err != nil {
		return err
	}
	cl.Close() // a rescale opens its own clients, which would wait long for brokers that are down
	id := app.Module.Application.ID
	report, err := command(ctx, rescale.Config{
		ApplicationID: id, Module: app.Module, Partitions: flags.partitions, WorkDir: flags.workDir, Fence: flags.fence, Reading: app.Reading, Producing: app.Producing,
		Logger: p.Log, Progress: func(s offline.Progress) { fmt.Fprintln(p.Err, progressLine(s)) },
		OpenDuplicates: func() (io.WriteCloser, string, error) { return createDuplicatesFile(id) },
	})
	if err != nil {
		return err
	}
	show := printRescale
	if app.AsJSON {
		show = printRescaleJSON
	}
	if err := show(p, report); err != nil {
		return err
	}
	if app.Module.Bare && report.State == rescale.StateComplete {
		p.Log.Info("if the program sets Options.Partitions, change it to the new number", "partitions", flags.partitions)
	}
	if len(report.Obstacles) > 0 || len(report.Differences) > 0 {
		return cli.ErrReported
	}
	return nil
}

// createDuplicatesFile creates the file for the second states of addresses that have two. It never overwrites an earlier file.
func createDuplicatesFile(application string) (io.WriteCloser, string, error) {
	name := fmt.Sprintf("%s-second-states-%s.jsonl", application, time.Now().UTC().Format("20060102T150405.000Z"))
	file, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, "", err
	}
	return syncedFile{file}, name, nil
}

// syncedFile is a file that Close syncs.
type syncedFile struct{ *os.File }

// Close implements io.Closer.
func (f syncedFile) Close() error { return errors.Join(f.Sync(), f.File.Close()) }

// command returns the function of package rescale that the flags ask for.
func (f *rescaleFlags) command() (func(context.Context, rescale.Config) (*rescale.Report, error), error) {
	command, chosen, needsPartitions := rescale.Run, 0, true
	for _, choice := range []struct {
		given, needsPartitions bool
		command                func(context.Context, rescale.Config) (*rescale.Report, error)
	}{{f.dryRun, true, rescale.DryRun}, {f.verifyOnly, false, rescale.Verify}, {f.abort, false, rescale.Abort}, {f.deleteOld, false, rescale.DeleteOld}} {
		if choice.given {
			command, needsPartitions = choice.command, choice.needsPartitions
			chosen++
		}
	}
	if chosen > 1 || needsPartitions != (f.partitions > 0) || f.partitions < 0 {
		return nil, cli.Usagef("give --partitions N, 1 or more, with or without --dry-run, or one of --verify-only, --abort and --delete-old")
	}
	return command, nil
}

func printRescale(p *cli.Program, r *rescale.Report) error {
	out := p.Out
	fmt.Fprintf(out, "application %s: %s", r.Application, r.State)
	if r.ToPartitions > 0 {
		fmt.Fprintf(out, ", %d partitions to %d", r.FromPartitions, r.ToPartitions)
	}
	fmt.Fprintf(out, ", %.1f s\n", float64(r.TookMs)/1000)
	for _, name := range r.Deleted {
		fmt.Fprintf(out, "deleted %s\n", name)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	if len(r.Kinds) > 0 {
		fmt.Fprintln(w, "\nKIND\tROWS\tBYTES\tCHECKSUM\tREAD BACK\tCHECKSUM\t")
	}
	for _, k := range r.Kinds {
		back := "-"
		if k.WrittenChecksum != "" {
			back = fmt.Sprint(k.WrittenRows)
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\t\n", k.Kind, k.Rows, k.Bytes, k.Checksum, back, k.WrittenChecksum)
	}
	printPartitions(w, "OLD PARTITION", r.From)
	printPartitions(w, "NEW PARTITION", r.To)
	if err := w.Flush(); err != nil {
		return err
	}
	if r.Unread > 0 {
		fmt.Fprintf(out, "\n%d unread messages of the mailbox become pending messages\n", r.Unread)
	}
	if r.LeftOut > 0 {
		fmt.Fprintf(out, "\n%d cancellation tokens are not copied: their delayed messages no longer exist\n", r.LeftOut)
	}
	printRepaired(p, out, r)
	for _, o := range r.Obstacles {
		fmt.Fprintf(out, "prevents the rescale: %s\n", o)
	}
	for _, d := range r.Differences {
		fmt.Fprintf(out, "different: %s\n", d)
	}
	if r.State == rescale.StateComplete {
		fmt.Fprintf(out, "\nThe old topics %s are kept. Once the application runs well, delete them: %s\n",
			strings.Join(r.FromTopics, " and "), p.CompleteCommands("statefun-kafka rescale --delete-old"))
	}
	return nil
}

// printRepaired prints what was repaired in an application whose topics were given more partitions by hand.
func printRepaired(p *cli.Program, out io.Writer, r *rescale.Report) {
	if r.Misplaced > 0 {
		fmt.Fprintf(out, "\n%d rows lay where an earlier number of partitions had put them, because somebody has added partitions by hand; now they are "+
			"where they belong\n", r.Misplaced)
	}
	if s := r.Duplicates; s != nil {
		fmt.Fprintf(out, "\n%d addresses have states twice, because their functions began again after partitions were added. Kept is what each had before, "+
			"which has its whole history until then\n", s.Addresses)
	}
	if s := r.Duplicates; s != nil && s.File != "" {
		fmt.Fprintf(out, "the %d states that began again are in %s; to have those instead: %s\n",
			s.States, s.File, p.CompleteCommands("statefun-kafka state import "+s.File))
	}
}

func printPartitions(w io.Writer, title string, list []rescale.Partition) {
	if len(list) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\tROWS\tBYTES\t\n", title)
	for _, p := range list {
		fmt.Fprintf(w, "%d\t%d\t%d\t\n", p.Partition, p.Rows, p.Bytes)
	}
}

func printRescaleJSON(p *cli.Program, r *rescale.Report) error {
	encoder := json.NewEncoder(p.Out)
	encoder.SetIndent("", "  ")
	return encoder.Encode(r)
}
