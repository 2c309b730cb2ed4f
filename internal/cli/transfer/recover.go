package transfer

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
)

// NewRecover returns the command recover.
func NewRecover(p *cli.Program) *cobra.Command {
	var flags transferFlags
	var options rescale.RecoverOptions
	var partitions int32
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Write a lost changelog anew from the state folders",
		Long: `Write a changelog that was deleted, emptied or cut off anew from the workers' state folders, or replace a deleted mailbox. The application
gets the topics of the next generation, as by a rescale. The folders are only read, and topics that are left are not deleted.

Stop all workers first, and do not kill them: the folder of a killed worker may lack its last work. Give the folders of all workers; copy
those of other machines here. The newest copy of each partition counts. If only the mailbox was deleted, no folder is needed.

The command compares each copy with the offsets of the consumer group, and shows it as current, behind or unknown. If a copy is behind, or a
partition is in no folder, nothing is written without --accept-loss. The command cannot know of folders that it was not given, nor what a
deleted mailbox held.

If a run is interrupted, run the same command again. Until it is complete no worker can start; statefun-kafka rescale --abort undoes it.
The exit code is 1 if something prevents the recovery.`,
		Example: `  statefun-kafka recover --module module.yaml --state-dir worker-1 --state-dir worker-2 --dry-run
  statefun-kafka recover --module module.yaml --state-dir worker-1 --state-dir worker-2
  statefun-kafka recover --application-id shop --brokers kafka:9092   # a Go program whose mailbox was deleted`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if partitions < 0 {
				return cli.Usagef("--partitions is %d, want 1 or more", partitions)
			}
			return runTransfer(cmd.Context(), p, &flags, false, func(ctx context.Context, c rescale.Config) (*rescale.Report, error) {
				c.Partitions = partitions
				return rescale.Recover(ctx, c, options)
			})
		},
	}
	flags.add(cmd)
	cmd.Flags().StringArrayVar(&options.Folders, "state-dir", nil, "state `folder` of a worker; repeat it for each worker")
	cmd.Flags().Int32Var(&partitions, "partitions", 0, "the number of partitions that the application had, if neither the module nor a topic tells it")
	cmd.Flags().BoolVar(&options.AcceptLoss, "accept-loss", false, "go on even if partitions are behind or missing, or a later state is replaced")
	cmd.Flags().BoolVar(&options.DryRun, "dry-run", false, "write nothing: show the copy of each partition, and what would be lost")
	cli.PrintsFailuresAsJSON(cmd, cli.ByFlagOrVariable)
	return cmd
}

// printCopies prints what a recovery has read, what it has lost, and what it cannot know.
func printCopies(out io.Writer, r *rescale.Report) error {
	if len(r.Copies) == 0 {
		return nil
	}
	t := cli.NewTable("PARTITION", "FROM", "AS OF", "COPY")
	for _, c := range r.Copies {
		asOf := ""
		if c.AsOf != nil {
			asOf = c.AsOf.Format(time.RFC3339)
		}
		t.Add(fmt.Sprint(c.Partition), c.From, asOf, c.State)
	}
	fmt.Fprintln(out)
	if err := t.Print(out); err != nil {
		return err
	}
	if slices.ContainsFunc(r.Copies, func(c rescale.Copy) bool { return c.State == rescale.CopyUnknown }) {
		fmt.Fprintln(out, "\nunknown: the group's offsets do not show whether the copy has the partition's last transaction. It has, if the folder is that of "+
			"the last owner, and that worker was stopped and not killed. Otherwise later work is done again or lost")
	}
	if r.MailboxLost {
		fmt.Fprintln(out, "\nthe mailbox was deleted: its unread messages between functions are lost, and nothing shows whether there were any")
	}
	for _, loss := range r.Losses {
		fmt.Fprintf(out, "\nloss: %s\n", cli.QuoteUnprintable(loss))
	}
	switch {
	case len(r.Obstacles) > 0:
		fmt.Fprintln(out, "\nthese losses prevent the recovery: give the folders of all workers, or --accept-loss")
	case r.State == rescale.StateRecovered:
		fmt.Fprintf(out, "\nthe application's topics are now %s: start the workers\n", strings.Join(r.ToTopics, " and "))
	}
	return nil
}
