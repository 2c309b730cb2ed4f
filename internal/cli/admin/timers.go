package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewTimers returns the command timers.
func NewTimers(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var change changeFlags
	var token string
	var limit int
	cmd := &cobra.Command{
		Use:   "timers NAMESPACE/NAME/ID",
		Short: "List the delayed messages that an address has sent, or cancel one",
		Example: `  statefun-kafka timers shop/cart/ada
  statefun-kafka timers shop/cart/ada --cancel reminder-7`,
		Args:              oneAddress,
		ValidArgsFunction: admin.completeAddress(p),
	}
	change.add(cmd.Flags())
	cmd.Flags().StringVar(&token, "cancel", "", "delete the delayed message with this cancellation token")
	cmd.Flags().IntVar(&limit, "limit", 100, "most delayed messages to list, up to 1000")
	return admin.addressCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address, _ []string) error {
		if token != "" {
			what := fmt.Sprintf("delete the delayed message %s of %s", wording.ShellWord(token), wording.AddressWord(at.String()))
			return s.changeOne(ctx, &change, what, client.CancelDelayedMessage(at, token))
		}
		answer, err := s.api.DelayedMessages(ctx, at, limit)
		if err != nil {
			return err
		}
		return s.print(answer, func() error {
			if len(answer.Timers) == 0 {
				fmt.Fprintln(s.Out, "no delayed message")
			}
			if err := s.printTimers(answer.Timers); err != nil {
				return err
			}
			if answer.More {
				fmt.Fprintf(s.Out, "\nThere are more: raise --limit.\n")
			}
			return nil
		})
	})
}

func (s *session) printTimers(list []control.Timer) error {
	if len(list) == 0 {
		return nil
	}
	t := cli.NewTable("DUE", "", "TO", "TOKEN", "TYPE", "VALUE")
	for i := range list {
		m := &list[i]
		token := ""
		if m.Token != "" {
			token = wording.ShellWord(m.Token)
		}
		t.Add(m.Due.Local().Format(time.DateTime), until(&m.Due), wording.AddressWord(m.Target), token, cli.QuoteUnprintable(m.Value.Type), valueText(&m.Value))
	}
	return t.Print(s.Out)
}
