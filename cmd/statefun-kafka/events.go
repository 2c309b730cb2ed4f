package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

func newEvents(p *program) *cobra.Command {
	var admin sessionFlags
	var from moment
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
		Args: noArguments,
	}
	cmd.Flags().Var(&from, "since", "begin with what happened since then: 10m ago is 10m, or a time like 2026-01-31T12:00:00Z")
	cmd.Flags().BoolVar(&follow, "follow", true, "wait for more; false: end after what has happened already")
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		out := &eventPrinter{session: s}
		err := s.api.Watch(ctx, client.Events{Since: from.given(), Follow: follow, Each: out.print, Away: func(err error, patience time.Duration) {
			s.log.Warn("the worker does not answer, trying again", "for", patience.Round(time.Second).String(), "error", tell(err))
		}})
		if ctx.Err() == nil {
			return err
		}
		return nil // Ctrl-C is how it ends
	})
}

// eventPrinter prints a line for each event.
type eventPrinter struct {
	*session
	name int // width of the longest name of a worker so far
}

func (w *eventPrinter) print(e *control.Event) error {
	if w.asJSON {
		lines := json.NewEncoder(wording.VisibleWriter(w.out))
		lines.SetEscapeHTML(false)
		return lines.Encode(e)
	}
	worker := wording.ShellWord(e.Worker)
	w.name = max(w.name, cells(worker))
	_, err := fmt.Fprintf(w.out, "%s  %s%*s  %s\n", e.Time.Local().Format(time.DateTime), worker, w.name-cells(worker), "", prose(e.Text))
	return err
}
