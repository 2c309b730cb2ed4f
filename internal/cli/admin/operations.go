package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/operations"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewOperations returns the command operations.
func NewOperations(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var cancel bool
	cmd := &cobra.Command{
		Use:   "operations [OPERATION]",
		Short: "List changes of many addresses or dead letters, show one, or cancel it",
		Long: `A change of several addresses or dead letters is an operation, which a worker runs. List operations, or show one with its failures.

Workers keep their last operations until they stop. If a worker stops during an operation, repeat the command that started it to change
the rest.`,
		Example: `  statefun-kafka operations
  statefun-kafka operations worker-0-5f3a1c07 --cancel`,
		Args: cobra.MaximumNArgs(1),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return admin.Complete(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
				if answer, err := api.Operations(ctx); err == nil {
					for i := range answer.Operations {
						propose(answer.Operations[i].ID)
					}
				}
			}), cobra.ShellCompDirectiveNoFileComp
		},
	}
	cmd.Flags().BoolVar(&cancel, "cancel", false, "make no further changes")
	return admin.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		switch {
		case len(args) == 1:
			return s.showOperation(ctx, args[0], cancel)
		case cancel:
			return cli.Usagef("--cancel: say which operation; statefun-kafka operations lists them")
		}
		answer, err := s.api.Operations(ctx)
		if err != nil {
			return err
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printOperations(answer.Operations) })
	})
}

func (s *session) printOperations(list []adminapi.Operation) error {
	if len(list) == 0 {
		fmt.Fprintln(s.Out, "no operation")
		return nil
	}
	t := cli.NewTable("OPERATION", "WHAT", "BY", "BEGAN", "STATE", "PROGRESS")
	for i := range list {
		op := &list[i]
		t.Add(wording.ShellWord(op.ID), operationText(op), cli.QuoteUnprintable(op.By), cli.Age(time.Since(op.Began))+" ago", string(op.State), progressText(op))
	}
	return t.Print(s.Out)
}

// operationText describes the action and the filter of an operation.
func operationText(op *adminapi.Operation) string {
	text := op.Action
	if op.DryRun {
		text = "try to " + text
	}
	if f := op.Filter; f != nil {
		for _, part := range []string{f.Status, f.Function, f.Reason} {
			if part != "" {
				text += " " + cli.QuoteUnprintable(part)
			}
		}
		if f.Prefix != "" {
			text += " " + cli.QuoteUnprintable(f.Prefix+"…")
		}
	}
	return text
}

func (s *session) showOperation(ctx context.Context, id string, cancel bool) error {
	ask := s.api.Operation
	if cancel {
		ask = s.api.Cancel
	}
	op, err := ask(ctx, id)
	if err != nil {
		return err
	}
	found, err := s.withFailures(ctx, op)
	if err != nil {
		return err
	}
	return s.print(found, func() error {
		fmt.Fprintf(s.Out, "%s: %s, by %s, began %s ago on worker %s\n",
			wording.ShellWord(op.ID), operationText(op), cli.QuoteUnprintable(op.By), cli.Age(time.Since(op.Began)), wording.ShellWord(op.Worker))
		for i := range op.Missing {
			fmt.Fprintf(s.Out, "it could not look everywhere: %s\n", op.Missing[i].String())
		}
		if op.State == operations.Running {
			fmt.Fprintf(s.Out, "running: %s\n", progressText(op))
			if cancel {
				fmt.Fprintln(s.Out, "cancelled: it begins no other change, and ends with those that are being made")
			}
		}
		return s.printOperationResult(found)
	})
}
