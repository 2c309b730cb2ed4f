package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// deadLetterFilterFlags select dead letters.
type deadLetterFilterFlags struct {
	function, prefix, reason string
	from, to                 cli.TimeFlag
}

func (f *deadLetterFilterFlags) add(cmd *cobra.Command, p *cli.Program, admin *sessionFlags) {
	flags := cmd.Flags()
	flags.StringVar(&f.function, "function", "", "only messages for this function, NAMESPACE/NAME")
	flags.StringVar(&f.prefix, "prefix", "", "only those whose key, or id, begins with this")
	flags.StringVar(&f.reason, "reason", "", "only those with this reason, as the list shows it")
	flags.Var(&f.from, "from", "only those given up since then: 2h ago is 2h, or a time like 2026-01-31T12:00:00Z")
	flags.Var(&f.to, "to", "only those given up before then")
	completeFlag(cmd, "function", func() []string { return admin.CompleteFunctions(cmd, p, "") })
}

func (f *deadLetterFilterFlags) given(flags *pflag.FlagSet) bool {
	return slices.ContainsFunc([]string{"function", "prefix", "reason", "from", "to"}, flags.Changed)
}

func (f *deadLetterFilterFlags) filter() client.DeadLetterFilter {
	return client.DeadLetterFilter{Function: f.function, Prefix: f.prefix, Reason: f.reason, From: f.from.OrNil(), To: f.to.OrNil()}
}

func (f *deadLetterFilterFlags) operationFilter() *adminapi.OperationFilter {
	return &adminapi.OperationFilter{Function: f.function, Prefix: f.prefix, Reason: f.reason, From: f.from.OrNil(), To: f.to.OrNil()}
}

// NewDeadLetters returns the command dead-letters.
func NewDeadLetters(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var filter deadLetterFilterFlags
	var oldest bool
	var limit int
	cmd := &cobra.Command{
		Use:   "dead-letters",
		Short: "List dead letters with their reasons",
		Long: `List the messages in the dead-letter topic with their reasons, and whether they were replayed or dropped.

The newest of each partition come first.`,
		Example: `  statefun-kafka dead-letters --from 2h
  statefun-kafka dead-letters --function shop/cart --oldest --output json`,
		Args: cli.NoArgs,
	}
	filter.add(cmd, p, &admin)
	cmd.Flags().BoolVar(&oldest, "oldest", false, "the oldest of each partition first")
	cmd.Flags().IntVar(&limit, "limit", 100, "most messages to list; 0: all of them")
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.DeadLetters(ctx, filter.filter(), oldest, limit)
		if err != nil {
			return err
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printDeadLetters(answer, filter.function) })
	})
}

// maxMessageWidth limits a message in the table, which shows enough to decide on a replay. The JSON has the whole message.
const maxMessageWidth = 40

func messageText(l *control.DeadLetter) string {
	if l.Decoded != nil && l.Decoded.Value != "" {
		return cli.Truncate(cli.QuoteUnprintable(l.Decoded.Value), maxMessageWidth) + " (schema " + cli.QuoteUnprintable(l.Decoded.ValueSchema) + ")"
	}
	if l.Value.Bytes == nil && l.Value.Size > 0 {
		return fmt.Sprintf("(%d bytes)", l.Value.Size) // the API has withheld the bytes
	}
	return cli.Truncate(valueText(&l.Value), maxMessageWidth)
}

func (s *session) printDeadLetters(answer *client.DeadLetters, function string) error {
	if len(answer.DeadLetters) == 0 {
		fmt.Fprintln(s.Out, "no dead letter")
		if function != "" {
			fmt.Fprintln(s.Out, "records that could not become a message have no function: list them without --function")
		}
		return nil
	}
	t := cli.NewTable("LETTER", "GIVEN UP", "FOR", "REASON", "ATTEMPTS", "SINCE THEN", "MESSAGE", "WHY")
	for i := range answer.DeadLetters {
		l := &answer.DeadLetters[i]
		to, attempts, since, why := wording.ShellWord(l.ShownKey()), "", "", cli.FailureCause(l.Detail)
		switch {
		case l.Function != "":
			to = wording.AddressWord(l.Function + "/" + l.Key)
		case l.Egress != "":
			to = "egress " + wording.ShellWord(l.Egress)
		case l.Key == "" && l.Origin != nil:
			to = "topic " + wording.ShellWord(l.Origin.Topic)
		}
		if l.Failures != nil {
			attempts = strconv.Itoa(l.Failures.Attempts)
			if l.Failures.LastError != "" && l.Failures.LastError != l.Detail {
				why += "; the last attempt: " + cli.FailureCause(l.Failures.LastError)
			}
		}
		if l.Treated != nil {
			since = map[control.Action]string{control.ActionReplayLetter: "replayed", control.ActionDropLetter: "dropped"}[l.Treated.Action]
			if l.Treated.By != "" {
				since += " by " + cli.QuoteUnprintable(l.Treated.By)
			}
		}
		t.Add(l.String(), cli.Age(time.Since(l.Time))+" ago", to, cli.QuoteUnprintable(l.Reason), attempts, since, messageText(l), why)
	}
	if err := t.Print(s.Out); err != nil {
		return err
	}
	for i := range answer.DeadLetters {
		if d := answer.DeadLetters[i].Decoded; d != nil && d.Unavailable != "" {
			fmt.Fprintf(s.Out, "\nSome are shown as bytes: %s\n", cli.Flatten(d.Unavailable))
			break
		}
	}
	if answer.More {
		fmt.Fprintf(s.Out, "\nThere are more: --limit 0 lists all, --function and --from select.\n")
	}
	return nil
}
