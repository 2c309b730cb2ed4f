package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

func newRequests(p *program) *cobra.Command {
	var admin sessionFlags
	var change changeFlags
	var filter client.RequestFilter
	var retry, end bool
	var limit int
	cmd := &cobra.Command{
		Use:   "requests [REQUEST]",
		Short: "List the open HTTP requests of functions, show one, retry or end it",
		Long: `List the HTTP requests that functions have sent to HTTP egresses and that have no answer yet, the oldest first. With the id of one, show it with
what the function has sent.

With --retry, its next attempt is made at once. With --end, it fails: the function gets an answer with the error "ended". The service may
have carried it out all the same, if there was an attempt. The command shows the change and asks.`,
		Example: `  statefun-kafka requests
  statefun-kafka requests --egress shop/bank --address shop/account/ada
  statefun-kafka requests 0b9c2f6e-4f0a-8d51-9a3e-5b7c1d2e3f40 --retry`,
		Args: cobra.MaximumNArgs(1),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return admin.completeRequests(cmd, p), cobra.ShellCompDirectiveNoFileComp
		},
	}
	change.addWithoutAbandon(cmd.Flags())
	flags := cmd.Flags()
	flags.BoolVar(&retry, "retry", false, "make its next attempt at once")
	flags.BoolVar(&end, "end", false, "give it up")
	flags.StringVar(&filter.Egress, "egress", "", "only requests to this HTTP egress, NAMESPACE/NAME")
	flags.StringVar(&filter.Address, "address", "", "only requests of this address, NAMESPACE/NAME/ID")
	flags.StringVar(&filter.ID, "key", "", "only requests with this Idempotency-Key")
	flags.IntVar(&limit, "limit", 100, "most requests to list; 0: all of them")
	completeFlag(cmd, "egress", func() []string { return slices.Compact(admin.completeHTTPEgresses(cmd, p)) })
	return admin.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		switch filtered := filter != (client.RequestFilter{}); {
		case retry && end:
			return usagef("give --retry or --end, not both")
		case len(args) == 0 && (retry || end):
			return usagef("say which request; statefun-kafka requests lists them")
		case len(args) == 1 && filtered:
			return usagef("give a request or a filter, not both")
		case retry:
			return s.changeRequest(ctx, &change, args[0], "retry")
		case end:
			return s.changeRequest(ctx, &change, args[0], "end")
		case len(args) == 1:
			return s.showRequest(ctx, args[0])
		}
		return s.listRequests(ctx, filter, limit)
	})
}

func (s *session) changeRequest(ctx context.Context, c *changeFlags, id, action string) error {
	what := fmt.Sprintf("%s request %s", action, wording.ShellWord(id))
	if r, err := s.api.Request(ctx, id); err == nil { // else the change finds out what is wrong
		what += fmt.Sprintf(" of %s to %s, which had %s", wording.AddressWord(r.Address), wording.ShellWord(r.Egress), count(r.Attempts, "attempt"))
		if action == "end" && r.Attempts > 0 {
			what += "; the service may have carried it out"
		}
	}
	return s.changeOne(ctx, c, what, client.ChangeRequest(id, action))
}

func (s *session) listRequests(ctx context.Context, f client.RequestFilter, limit int) error {
	if f.Address != "" {
		at, err := parseAddress(f.Address)
		if err != nil {
			return fmt.Errorf("--address: %w", err)
		}
		f.Address = at.String()
	}
	answer, err := s.api.Requests(ctx, f, limit)
	if err != nil {
		return err
	}
	if err := s.print(answer, func() error { return s.printRequests(answer) }); err != nil {
		return err
	}
	s.warnOfRemoved(ctx, f.Egress)
	return complete(answer.Missing)
}

// warnOfRemoved tells of what waits for an egress that the module lacks, which no list of requests has. An empty id stands for all.
func (s *session) warnOfRemoved(ctx context.Context, id string) {
	backlog, err := s.api.Backlog(ctx)
	if err != nil {
		return // the list is right without it
	}
	for _, e := range backlog.Egresses {
		if e.Kind == control.EgressRemoved && (id == "" || id == e.Egress) {
			s.log.Warn("requests or records wait for an egress that is not in the module, and are not listed", "egress", e.Egress, "waiting", e.Waiting)
		}
	}
}

func (s *session) printRequests(answer *client.Requests) error {
	if len(answer.Requests) == 0 {
		fmt.Fprintln(s.out, "no open request")
		return nil
	}
	t := newTable("REQUEST", "EGRESS", "OF", "SENT", "BYTES", "STATUS", "ATTEMPTS", "NEXT TRY", "KEY", "LAST ATTEMPT")
	for i := range answer.Requests {
		r := &answer.Requests[i]
		key := ""
		if r.Key != r.ID {
			key = wording.ShellWord(r.Key)
		}
		t.add(r.ID, wording.ShellWord(r.Egress), wording.AddressWord(r.Address), age(time.Since(r.Since))+" ago", number(r.Bytes), string(r.Status), number(r.Attempts),
			in(r.NextTry), key, prose(r.LastError))
	}
	if err := t.print(s.out); err != nil {
		return err
	}
	if answer.More {
		fmt.Fprintf(s.out, "\nThere are more: statefun-kafka requests --limit 0 lists all, --egress and --address select.\n")
	}
	return nil
}

func (s *session) showRequest(ctx context.Context, id string) error {
	r, err := s.api.Request(ctx, id)
	if err != nil {
		return err
	}
	return s.print(r, func() error {
		fmt.Fprintf(s.out, "%s: %s, to %s, of %s, sent %s ago\n", r.ID, r.Status, wording.ShellWord(r.Egress), wording.AddressWord(r.Address), age(time.Since(r.Since)))
		if r.Key != r.ID {
			fmt.Fprintf(s.out, "Idempotency-Key: %s\n", oneLine(r.Key))
		}
		if r.LastError != "" {
			fmt.Fprintf(s.out, "%s, the last one: %s\n", count(r.Attempts, "attempt"), prose(r.LastError))
		}
		if r.NextTry != nil {
			fmt.Fprintf(s.out, "next attempt: %s\n", in(r.NextTry))
		}
		if r.Request != nil {
			fmt.Fprintf(s.out, "\n%s\n", valueText(r.Request))
		}
		fmt.Fprintf(s.out, "\nTo make the next attempt now:    %s\nTo end it:                       %s\n",
			s.next("requests", id, "--retry"), s.next("requests", id, "--end"))
		return nil
	})
}

// completeRequests proposes the ids of open requests.
func (f *sessionFlags) completeRequests(cmd *cobra.Command, p *program) []string {
	return f.ask(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
		if answer, err := api.Requests(ctx, client.RequestFilter{}, mostProposals); err == nil {
			for i := range answer.Requests {
				propose(answer.Requests[i].ID)
			}
		}
	})
}

// completeHTTPEgresses proposes the HTTP egresses of the module, which each worker tells of.
func (f *sessionFlags) completeHTTPEgresses(cmd *cobra.Command, p *program) []string {
	return f.ask(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
		if answer, err := api.HTTPEgresses(ctx); err == nil {
			for i := range answer.HTTPEgresses {
				propose(answer.HTTPEgresses[i].Egress)
			}
		}
	})
}
