package admin

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewFunctions returns the command functions.
func NewFunctions(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	cmd := &cobra.Command{
		Use:   "functions",
		Short: "List the functions of a running application, with backlog and failures",
		Example: `  statefun-kafka functions
  statefun-kafka functions --output json`,
		Args: cli.NoArgs,
	}
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Functions(ctx)
		if err != nil {
			return err
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printFunctions(answer.Functions) })
	})
}

func (s *session) printFunctions(list []control.Function) error {
	if len(list) == 0 {
		fmt.Fprintln(s.Out, "no function has had a message since the workers started")
		return nil
	}
	t := cli.NewTable("FUNCTION", "WAITING", "OLDEST", "CALLS", "FAILING", "", "LAST FAILURE")
	for i := range list {
		f := &list[i]
		note, failure := "", ""
		switch {
		case f.Endpoint == "":
			note = "no endpoint"
		case f.Paused:
			note = "paused"
		}
		if f.LastFailure != nil {
			failure = since(&f.LastFailure.Last) + " ago: " + cli.FailureCause(f.LastFailure.Error)
		}
		t.Add(wording.ShellWord(f.Function), cli.BlankIfZero(f.WaitingInputs), since(f.OldestInput),
			cli.BlankIfZero(f.CallsInFlight), cli.BlankIfZero(f.FailingAddresses), note, failure)
	}
	return t.Print(s.Out)
}
