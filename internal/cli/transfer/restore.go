package transfer

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
)

// NewRestore returns the command restore.
func NewRestore(p *cli.Program) *cobra.Command {
	var flags transferFlags
	var partitions int32
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a backup into a new application",
		Long: `Restore a backup into an application that has not run on this cluster. It may have another id and another number of partitions than the
original one. Its own topics are created if they are missing; ingress topics must exist. - is standard input.

If an ingress topic still exists (same topic id), reading resumes at the offset in the backup. A new topic, as on another cluster, and an
ingress that is newer than the backup are read from the startupPosition of the ingress. If that is group-offsets, and the application has
run on this cluster under the same id, the offsets of its group count: delete them first, with kafka-consumer-groups.sh --delete-offsets.

Workers make HTTP requests of functions that wait in the backup, with the same Idempotency-Key, but none that is older than giveUpAfter. In
a copy for tests, set paused: true in the HTTP egresses first. Records that are processed again lead to new requests, with new keys unless
functions set them.

The whole file is checked before anything is written, and compared with the topics afterwards. If a run is interrupted, run the same command
again. Until it is complete no worker can start; statefun-kafka rescale --abort undoes it. An existing application is not overwritten: give
another --application-id, or stop it and delete its changelog and mailbox topics.
The exit code is 1 if something prevents the restore.`,
		Example: `  statefun-kafka restore --module module.yaml greeter.backup.gz --dry-run   # check the file, and show what prevents the restore
  statefun-kafka restore --module module.yaml greeter.backup.gz
  statefun-kafka restore --application-id shop --brokers kafka:9092 shop.backup   # for a Go program`,
		Args: func(cmd *cobra.Command, args []string) error { return cli.ExactArgs(cmd, args, "FILE") },
		RunE: func(cmd *cobra.Command, args []string) error {
			if partitions < 0 {
				return cli.Usagef("--partitions is %d, want 1 or more", partitions)
			}
			return runTransfer(cmd.Context(), p, &flags, false, func(ctx context.Context, c rescale.Config) (*rescale.Report, error) {
				from, err := openFile(p, args[0])
				if err != nil {
					return nil, err
				}
				defer from.Close()
				c.Partitions = partitions
				c.OpenDuplicates = func() (io.WriteCloser, string, error) { return createDuplicatesFile(c.ApplicationID) }
				return rescale.Restore(ctx, c, from, dryRun)
			})
		},
	}
	flags.add(cmd)
	cmd.Flags().Int32Var(&partitions, "partitions", 0, "the number of partitions; default: that of the module, or else that of the backup")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "write nothing: check the file, and show what prevents the restore")
	cli.PrintsFailuresAsJSON(cmd, cli.ByFlagOrVariable)
	return cmd
}
