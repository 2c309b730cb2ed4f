package transfer

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewBackup returns the command backup.
func NewBackup(p *cli.Program) *cobra.Command {
	var flags transferFlags
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Write the data of an application to a file",
		Long: `Write the data of an application to a file: states, waiting and delayed messages, undelivered output, open HTTP requests, requests of web
clients with their Idempotency-Keys and answers, read positions and pauses. - is standard output. A file whose name ends in .gz is compressed.

The application may run, and is not slowed down. The backup has each transaction completely or not at all, over all partitions. On brokers
without transaction.version 2, such as Kafka before 4.0, this needs a moment without open transactions. If there is none for 90 s, the
command fails: repeat it at a quieter time.

The backup does not have the records of ingress and egress topics, dead letters, the module, topic settings and rights.

The file replaces an earlier one when it is complete and on disk. If two backups overlap, the last to end remains. Only the owner can read
the file; if you share it with chmod, later backups keep its permissions. Do not use - in Windows PowerShell, where > changes the bytes.`,
		Example: `  statefun-kafka backup --module module.yaml greeter.backup.gz
  statefun-kafka backup --application-id shop --brokers kafka:9092 shop.backup   # for a Go program`,
		Args: func(cmd *cobra.Command, args []string) error { return cli.ExactArgs(cmd, args, "FILE") },
		RunE: func(cmd *cobra.Command, args []string) error {
			return runTransfer(cmd.Context(), p, &flags, args[0] == "-", func(ctx context.Context, c rescale.Config) (report *rescale.Report, err error) {
				err = cli.WriteDataFile(p, args[0], func(to io.Writer) error {
					report, err = rescale.Backup(ctx, c, to)
					return err
				})
				return report, err
			})
		},
	}
	flags.add(cmd)
	return cmd
}

// runTransfer runs backup, restore or recover. The command fails if the report lists obstacles.
func runTransfer(
	ctx context.Context, p *cli.Program, flags *transferFlags, stdoutTaken bool, do func(context.Context, rescale.Config) (*rescale.Report, error),
) error {
	progress := func(s offline.Progress) {
		if s.Done > 0 || s.Took > time.Second { // a backup polls for further rows, and most polls find none
			fmt.Fprintln(p.Err, progressLine(s))
		}
	}
	report, err := runOnApplication(ctx, p, flags, stdoutTaken, func(app *cli.Application) (*rescale.Report, error) {
		return do(ctx, rescale.Config{
			ApplicationID: app.Module.Application.ID, Module: app.Module, Reading: app.Reading, Producing: app.Producing,
			WorkDir: flags.workDir, Logger: p.Log, Progress: progress,
		})
	}, func(out io.Writer, r *rescale.Report) error { return printBackup(p, out, r) })
	if err != nil {
		return err
	}
	for _, topic := range unevenlyRead(report) {
		p.Log.Warn("several ingresses had read different records of a topic: resend what any ingress of your module lacks, "+
			"but the other ingresses count those records twice", "topic", topic)
	}
	if len(report.Obstacles) > 0 {
		return cli.ErrReported
	}
	return nil
}

// unevenlyRead returns the recreated topics for which no resend is right for all their ingresses.
func unevenlyRead(r *rescale.Report) []string {
	// The list of positions ends with the last partition that has a row.
	positions := func(name string) []int64 {
		all := r.Begun[name]
		for len(all) > 0 && all[len(all)-1] == 0 {
			all = all[:len(all)-1]
		}
		return all
	}
	first, uneven := map[string]string{}, map[string]bool{}
	for name := range r.Begun {
		topic := name[strings.LastIndexByte(name, ':')+1:] // Further ingresses have INGRESS-ID:topic.
		other, seen := first[topic]
		if !seen {
			first[topic] = name
		} else if !slices.Equal(positions(name), positions(other)) || !slices.Equal(r.Finished[name], r.Finished[other]) {
			uneven[topic] = true
		}
	}
	return slices.Sorted(maps.Keys(uneven))
}

func printBackup(p *cli.Program, out io.Writer, r *rescale.Report) error {
	fmt.Fprintf(out, "application %s: %s", r.Application, r.State)
	if r.Command == "restore" {
		fmt.Fprintf(out, ", %d partitions to %d", r.FromPartitions, r.ToPartitions)
	}
	if r.Backup != nil {
		fmt.Fprintf(out, ", as of %s", r.Backup.Format(time.RFC3339))
	}
	fmt.Fprintf(out, ", %.1f s\n\n", float64(r.TookMs)/1000)
	t := cli.NewTable("KIND", "ROWS", "BYTES")
	for _, k := range r.Kinds {
		if k.Rows > 0 {
			t.Add(k.Kind, cli.BlankIfZero(k.Rows), cli.BlankIfZero(k.Bytes))
		}
	}
	if err := t.Print(out); err != nil {
		return err
	}
	if r.Unread > 0 {
		fmt.Fprintf(out, "\n%s of these rows were unread messages of the mailbox\n", cli.BlankIfZero(r.Unread))
	}
	if r.Command == "recover" {
		return printCopies(out, r)
	}
	printRepaired(p, out, r)
	for _, name := range r.Continued {
		fmt.Fprintf(out, "\ntopic %s resumes at its offsets in the backup\n", wording.ShellWord(name))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Begun)) {
		fmt.Fprintf(out, "\ntopic %s is not the topic of the backup, which was read up to offsets %s: it starts at the startupPosition of its ingress\n",
			wording.ShellWord(name), strings.Trim(fmt.Sprint(r.Begun[name]), "[]"))
		printFinished(out, r.Finished[name])
	}
	for _, q := range r.Requests {
		if q.NotInModule {
			fmt.Fprintf(out, "\nHTTP egress %s is in no module that this command was given: workers that have it will make the requests that wait in the backup (%d). "+
				"For a copy, pause the egress before the first worker starts\n", wording.ShellWord(q.Egress), q.Waiting)
			continue
		}
		fmt.Fprintf(out, "\nHTTP egress %s is not paused: workers will make the requests that wait in the backup (%d), and others for records that are processed "+
			"again. For a copy, set paused: true in the egress before the first worker starts\n", wording.ShellWord(q.Egress), q.Waiting)
	}
	for _, o := range r.Obstacles {
		fmt.Fprintf(out, "\nprevents the restore: %s\n", cli.QuoteUnprintable(o))
	}
	return nil
}

// printFinished prints a line for each partition. No range is left out, however many there are,
// because a record that is missing here would count twice.
func printFinished(out io.Writer, ranges []rescale.OffsetRange) {
	if len(ranges) == 0 {
		return
	}
	fmt.Fprint(out, "the backup includes these later offsets too, so do not send their records again:")
	for i, r := range ranges {
		if i == 0 || r.Partition != ranges[i-1].Partition {
			fmt.Fprintf(out, "\n  partition %d:", r.Partition)
		}
		fmt.Fprintf(out, " %d", r.From)
		if r.To > r.From {
			fmt.Fprintf(out, "-%d", r.To)
		}
	}
	fmt.Fprintln(out)
}
