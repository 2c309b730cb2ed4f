package admin

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewWorkers returns the command workers.
func NewWorkers(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	cmd := &cobra.Command{
		Use:     "workers",
		Short:   "List the workers of a running application",
		Example: `  statefun-kafka workers`,
		Args:    cli.NoArgs,
	}
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Workers(ctx)
		if err != nil {
			return err
		}
		return s.print(answer, func() error {
			t := cli.NewTable("WORKER", "PARTITIONS", "STANDBY FOR", "VERSION", "HOST", "ADMIN ADDRESS")
			for _, m := range answer.Workers {
				partitions := cmp.Or(adminapi.Ranges(m.Partitions), "none")
				t.Add(wording.ShellWord(m.Name), partitions, adminapi.Ranges(m.Standby),
					cli.QuoteUnprintable(m.Version), cli.QuoteUnprintable(m.Host), cli.QuoteUnprintable(m.Admin))
			}
			return t.Print(s.Out)
		})
	})
}
