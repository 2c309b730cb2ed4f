package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewEvents returns the command events.
func NewEvents(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var from cli.TimeFlag
	var follow bool
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Watch what happens in a running application",
		Long: `Watch what happens in a running application: failures and recoveries, endpoints that are down, partitions that move, dead letters,
and what operators change. It ends with Ctrl-C.

With --output json each event is a JSON document on a line of its own. Each worker remembers its last 2,000 events.`,
		Example: `  statefun-kafka events
  statefun-kafka events --since 10m
  statefun-kafka events --follow=false --output json | jq -r 'select(.type == "dead-letter").deadLetter'`,
		Args: cli.NoArgs,
	}
	cmd.Flags().Var(&from, "since", "begin with what happened since then: 10m ago is 10m, or a time like 2026-01-31T12:00:00Z")
	cmd.Flags().BoolVar(&follow, "follow", true, "wait for more; false: end after what has happened already")
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		err := s.api.Watch(ctx, client.Events{Since: from.OrNil(), Follow: follow, Each: s.eventPrinter(), Away: func(err error, patience time.Duration) {
			s.Log.Warn("the worker does not answer, trying again", "for", patience.Round(time.Second).String(), "error", cli.ExplainAPIError(err))
		}})
		if ctx.Err() == nil {
			return err
		}
		return nil // Ctrl-C is the normal end
	})
}

// eventPrinter returns a function that prints an event as one line.
func (s *session) eventPrinter() func(*control.Event) error {
	width := 0 // the longest name of a worker so far
	return func(e *control.Event) error {
		if s.asJSON {
			return cli.NewJSONEncoder(s.Out).Encode(e)
		}
		worker := wording.ShellWord(e.Worker)
		width = max(width, cli.DisplayWidth(worker))
		_, err := fmt.Fprintf(s.Out, "%s  %s%*s  %s\n", e.Time.Local().Format(time.DateTime), worker, width-cli.DisplayWidth(worker), "", cli.Flatten(e.Text))
		return err
	}
}
