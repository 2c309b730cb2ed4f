package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewBacklog returns the command backlog.
func NewBacklog(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	cmd := &cobra.Command{
		Use:   "backlog",
		Short: "Show the backlog of a running application, and its age",
		Long: `Show how many messages a running application has not processed, and the age of the oldest. This includes messages that workers have
read already, which the lag of the consumer group does not count. It also shows requests that wait for services, records that wait for
sinks and other clusters, and web clients that wait for their answers.`,
		Example: `  statefun-kafka backlog
  statefun-kafka backlog --output json`,
		Args: cli.NoArgs,
	}
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Backlog(ctx)
		if err != nil {
			return err
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printBacklog(answer) })
	})
}

func (s *session) printBacklog(b *adminapi.Backlog) error {
	fmt.Fprintln(s.Out, backlogText(b))
	t := cli.NewTable("FUNCTION", "WAITING", "OLDEST")
	held := cli.NewTable("FUNCTION", "HELD")
	for _, f := range b.Functions {
		if f.WaitingInputs > 0 {
			t.Add(wording.ShellWord(f.Function), cli.BlankIfZero(f.WaitingInputs), since(f.OldestInput))
		}
		if f.HeldMessages > 0 {
			held.Add(wording.ShellWord(f.Function), cli.BlankIfZero(f.HeldMessages))
		}
	}
	egresses := cli.NewTable("EGRESS", "WAITING", "OLDEST", "")
	for _, e := range b.Egresses {
		note := ""
		if e.Kind == control.EgressRemoved {
			note = "not in the module"
		}
		egresses.Add(wording.ShellWord(e.Egress), cli.BlankIfZero(e.Waiting), since(e.Oldest), note)
	}
	for _, one := range []*cli.Table{t, held, egresses} {
		if len(one.Rows) == 0 {
			continue
		}
		fmt.Fprintln(s.Out)
		if err := one.Print(s.Out); err != nil {
			return err
		}
	}
	return nil
}

func backlogText(b *adminapi.Backlog) string {
	if b.Total == 0 && len(b.Missing) > 0 {
		return "it is unknown whether messages wait: a part of the application does not answer"
	}
	text := waitingText(int(b.Total))
	if b.UnreadRecords > 0 {
		text += fmt.Sprintf(", %d of them not read yet", b.UnreadRecords)
	}
	if b.HeldMessages > 0 {
		text += "; they include " + cli.Count(b.HeldMessages, "held message")
	}
	if b.OldestInput != nil {
		text += "; the oldest has waited for " + since(b.OldestInput)
	}
	if due := b.OldestDueTimer; due != nil && time.Since(*due) >= time.Second { // each timer is due for a moment
		text += "; the oldest timer has been due for " + since(due)
	}
	if b.Loading() != "" {
		text += "; " + b.Loading()
	}
	for _, other := range b.Others() {
		text += "; " + other
	}
	if len(b.Missing) > 0 {
		text += "; more may wait in the part that does not answer"
	}
	return text
}

func waitingText(n int) string {
	switch n {
	case 0:
		return "no message waits"
	case 1:
		return "1 message waits"
	}
	return fmt.Sprintf("%d messages wait", n)
}
