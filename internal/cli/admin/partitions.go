package admin

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewPartitions returns the command partitions.
func NewPartitions(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	cmd := &cobra.Command{
		Use:     "partitions",
		Short:   "List the partitions of a running application, with their worker and unread records",
		Example: `  statefun-kafka partitions`,
		Args:    cli.NoArgs,
	}
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Partitions(ctx)
		if err != nil {
			return err
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printPartitions(answer.Partitions) })
	})
}

func (s *session) printPartitions(list []control.Partition) error {
	t := cli.NewTable("PARTITION", "WORKER", "STAGE", "WAITING", "FAILING", "UNREAD", "READS")
	for i := range list {
		p := &list[i]
		var unread int64
		var sources []string
		for _, source := range p.Sources {
			unread += source.Unread
			sources = append(sources, fmt.Sprintf("%s/%d@%d", source.Topic, source.Partition, source.Position))
		}
		t.Add(strconv.Itoa(int(p.Partition)), wording.ShellWord(p.Worker), p.Stage, cli.BlankIfZero(p.WaitingInputs), cli.BlankIfZero(p.FailingAddresses),
			cli.BlankIfZero(unread), cli.QuoteUnprintable(strings.Join(sources, " ")))
	}
	return t.Print(s.Out)
}
