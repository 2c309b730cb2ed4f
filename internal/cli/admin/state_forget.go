package admin

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

func newStateForget(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var change changeFlags
	cmd := &cobra.Command{
		Use:   "forget NAMESPACE/NAME/ID",
		Short: "Delete all states of an address, and its timers",
		Long: `Delete all states of an address, and the delayed messages that it has sent to itself, in one transaction.
The entries of its maps are unreadable at once, and their rows are deleted shortly after.

Waiting messages that it has sent to itself are deleted too, such as the fired timers of a paused address.
Other waiting messages stay, and so do delayed messages to and from other addresses. The function is not called, so it publishes no tombstone.
If there is nothing to delete, the exit code is 5. The run of a workflow has to end first.`,
		Example: `  statefun-kafka state forget shop/cart/ada --dry-run
  statefun-kafka state forget shop/cart/ada --yes`,
		Args:              oneAddress,
		ValidArgsFunction: admin.completeAddress(p),
	}
	change.add(cmd.Flags())
	return admin.addressCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address, _ []string) error {
		what := "delete all states of " + wording.AddressWord(at.String()) + ", and its delayed messages to itself"
		return s.changeOne(ctx, &change, what, client.ChangeAddress(at, control.ActionForget))
	})
}
