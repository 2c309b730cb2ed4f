package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/operations"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

func newOperations(p *program) *cobra.Command {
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
			return admin.ask(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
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
			return usagef("--cancel: say which operation; statefun-kafka operations lists them")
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
		fmt.Fprintln(s.out, "no operation")
		return nil
	}
	t := newTable("OPERATION", "WHAT", "BY", "BEGAN", "STATE", "PROGRESS")
	for i := range list {
		op := &list[i]
		t.add(wording.ShellWord(op.ID), what(op), oneLine(op.By), age(time.Since(op.Began))+" ago", string(op.State), progressText(op))
	}
	return t.print(s.out)
}

// what says what an operation does, and to what.
func what(op *adminapi.Operation) string {
	text := op.Action
	if op.DryRun {
		text = "try to " + text
	}
	if f := op.Filter; f != nil {
		for _, part := range []string{f.Status, f.Function, f.Reason} {
			if part != "" {
				text += " " + oneLine(part)
			}
		}
		if f.Prefix != "" {
			text += " " + oneLine(f.Prefix+"…")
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
		fmt.Fprintf(s.out, "%s: %s, by %s, began %s ago on worker %s\n", wording.ShellWord(op.ID), what(op), oneLine(op.By), age(time.Since(op.Began)), wording.ShellWord(op.Worker))
		for i := range op.Missing {
			fmt.Fprintf(s.out, "it could not look everywhere: %s\n", op.Missing[i].String())
		}
		if op.State == operations.Running {
			fmt.Fprintf(s.out, "running: %s\n", progressText(op))
			if cancel {
				fmt.Fprintln(s.out, "cancelled: it begins no other change, and ends with those that are being made")
			}
		}
		return s.printOperated(found)
	})
}
