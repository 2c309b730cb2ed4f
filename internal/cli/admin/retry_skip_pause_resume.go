package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// addressChange describes one of the commands retry, skip, pause and resume.
type addressChange struct {
	action        control.Action
	short         string
	long          string
	status        control.Status // what a filter without --status selects; empty for any status
	wholeFunction bool           // the action can apply to a whole function
}

var addressChanges = []addressChange{
	{action: control.ActionRetry, status: control.StatusFailing,
		short: "Call failing addresses at once",
		long: `Call failing addresses at once, without waiting for their next attempt. Use this after you have removed the cause.

With --function alone, each worker retries its part in one change. This is no operation, so "operations" does not list it, and id, worker
and by are empty in the JSON output. If a worker cannot retry now, the addresses of the others are retried one by one, and the command exits
with 7.`},
	{action: control.ActionSkip, status: control.StatusFailing,
		short: "Dead-letter the first message of failing addresses",
		long: `Move the first message of an address to the dead-letter topic, and process the next one.

If the function fails for that message too, skip again.`},
	{action: control.ActionPause, wholeFunction: true,
		short: "Stop calling addresses, and keep their messages",
		long: `Stop calling addresses. Their messages wait until statefun-kafka resume, also after workers restart. A call in flight continues.

With --function alone, the whole function is paused, also for new ids. With another filter, only addresses that exist now are paused.`},
	{action: control.ActionResume, status: control.StatusPaused, wholeFunction: true,
		short: "Call paused addresses again",
		long:  `Call paused addresses again. With --function alone, the function is resumed; addresses that were paused one by one stay paused.`},
}

// NewRetrySkipPauseResume returns the four commands that change addresses.
func NewRetrySkipPauseResume(p *cli.Program) (commands []*cobra.Command) {
	for i := range addressChanges {
		commands = append(commands, addressChanges[i].command(p))
	}
	return commands
}

func (a *addressChange) command(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var change changeFlags
	var filter addressFilterFlags
	name := string(a.action)
	selected := "all addresses that match"
	if a.status != "" {
		selected = fmt.Sprintf("the %s addresses that match, or those of another --status", a.status)
	}
	cmd := &cobra.Command{
		Use:   name + " [NAMESPACE/NAME/ID…]",
		Short: a.short,
		Long: a.long + fmt.Sprintf(`

Name addresses, or select them with --function, --prefix and --status: %s.
The command shows the change and asks. If some of several addresses fail, it lists them and exits with 7.`, selected),
		Example: fmt.Sprintf(`  statefun-kafka %[1]s shop/cart/ada
  statefun-kafka %[1]s --function shop/cart --dry-run
  statefun-kafka %[1]s --function shop/cart --prefix user- --yes`, name),
		ValidArgsFunction: admin.completeAddress(p),
	}
	change.add(cmd.Flags())
	filter.add(cmd, p, &admin)
	return admin.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		list, err := parseAddresses(args)
		if err != nil {
			return err
		}
		switch filtered := filter.given(cmd.Flags()); {
		case len(list) == 0 && !filtered:
			return cli.Usagef("name an address, or select some with --function, --prefix or --status")
		case len(list) > 0 && filtered:
			return cli.Usagef("give addresses or a filter, not both")
		case len(list) == 1:
			return s.changeAddress(ctx, a, &change, list[0])
		case a.wholeFunction && filter.function != "" && filter.prefix == "" && filter.status == "":
			return s.changeFunction(ctx, a, &change, filter.function)
		}
		in := adminapi.NewOperation{Action: name, Addresses: addressNames(list)}
		if len(list) == 0 {
			in.Filter = &adminapi.OperationFilter{Function: filter.function, Prefix: filter.prefix, Status: filter.status}
		}
		return s.runOperation(ctx, &change, in)
	})
}

// changeFunction applies an action to all addresses of a function at once, in every worker.
func (s *session) changeFunction(ctx context.Context, a *addressChange, c *changeFlags, name string) error {
	if !strings.Contains(name, "/") {
		return cli.Usagef("--function %s: want NAMESPACE/NAME", wording.ShellWord(name))
	}
	if c.abandon {
		return cli.Usagef("--abandon: a change of a whole function waits for no call; leave it out")
	}
	fn, action := protocol.SplitTypeName(name), control.FunctionAction(a.action)
	check := func() error {
		_, err := s.api.ChangeFunction(ctx, fn, action, true)
		return err
	}
	if err := s.confirm(ctx, c, fmt.Sprintf("%s all of %s", a.action, wording.ShellWord(name)), check); err != nil {
		return err
	}
	done, err := s.api.ChangeFunction(ctx, fn, action, c.dryRun)
	if err != nil {
		return err
	}
	return s.print(done, func() error {
		for _, w := range done.Workers {
			fmt.Fprintf(s.Out, "worker %s: %s\n", wording.ShellWord(w.Worker), c.resultText(w.Done))
		}
		return nil
	})
}

func (s *session) changeAddress(ctx context.Context, a *addressChange, c *changeFlags, at protocol.Address) error {
	if a.action == control.ActionSkip && c.asks() {
		return s.skipConfirmed(ctx, c, at)
	}
	return s.changeOne(ctx, c, string(a.action)+" "+wording.AddressWord(at.String()), client.ChangeAddress(at, a.action))
}

// skipConfirmed skips the message that the user has confirmed, and no other message. The address may have moved on while the user was reading.
func (s *session) skipConfirmed(ctx context.Context, c *changeFlags, at protocol.Address) error {
	if err := s.checkCanConfirm(c); err != nil {
		return err
	}
	seen, err := s.firstMessage(ctx, at)
	if err != nil {
		return err
	}
	what := fmt.Sprintf("skip the first message of %s; it goes to the dead-letter topic\n  %s", wording.AddressWord(at.String()), typedText(&seen.Value))
	skip := client.ChangeAddress(at, control.ActionSkip)
	check := func() error {
		if err := s.dryRunOf(ctx, skip)(); !hasKind(err, client.Conflict) {
			return err
		}
		return nil // The failing call has several messages, and only the skip itself lets them be called one by one.
	}
	if err := s.confirm(ctx, c, what, check); err != nil {
		return err
	}
	agreed := *c
	agreed.yes = true
	return s.changeOne(ctx, &agreed, what, skip.IfMatch(seen.ETag))
}

// firstMessage returns the first waiting message of an address, or the zero value.
func (s *session) firstMessage(ctx context.Context, at protocol.Address) (first control.Input, err error) {
	answer, err := s.api.Messages(ctx, at, 1)
	if err == nil && len(answer.Inputs) > 0 {
		first = answer.Inputs[0]
	}
	return first, err
}
