package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// session is one command that asks a running application.
type session struct {
	*program
	api      *client.Client
	asJSON   bool
	adminURL string // the value of --admin
}

// sessionFlags are the flags that every command of this package has.
type sessionFlags struct {
	adminFlags
	output outputFlag
}

// command adds the flags and the help on exit codes to cmd, and makes cmd call run with a session.
func (f *sessionFlags) command(p *program, cmd *cobra.Command, run func(context.Context, *session, []string) error) *cobra.Command {
	f.add(cmd.Flags())
	f.output.add(cmd.Flags())
	printsJSON(cmd, byFlagOrVariable)
	cmd.Long = cmp.Or(cmd.Long, cmd.Short+".") + exitCodeHelp
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		asJSON, err := f.output.json()
		if err != nil {
			return err
		}
		api, err := f.newClient(p)
		if err != nil {
			return err
		}
		return run(cmd.Context(), &session{p, api, asJSON, f.url}, args)
	}
	return cmd
}

// addressCommand is command for a command whose first argument is an address. The arguments that run gets include the address.
func (f *sessionFlags) addressCommand(p *program, cmd *cobra.Command, run func(context.Context, *session, protocol.Address, []string) error) *cobra.Command {
	return f.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		at, err := parseAddress(args[0])
		if err != nil {
			return err
		}
		return run(ctx, s, at, args)
	})
}

// print writes the answer: as one JSON document, or as text.
func (s *session) print(document any, text func() error) error {
	if s.asJSON {
		return printDocument(s.out, document)
	}
	return text()
}

// printPartial is print for an answer that may lack parts of the application. If a part is missing, the error is that of checkComplete.
func (s *session) printPartial(document any, missing []adminapi.Missing, text func() error) error {
	if err := s.print(document, text); err != nil {
		return err
	}
	return complete(missing)
}

// next is a command that helps to go on; pasted into the same shell it asks the same worker.
func (s *session) next(words ...string) string {
	line := "statefun-kafka"
	for _, word := range words {
		line += " " + wording.ShellWord(word)
	}
	if s.adminURL != "" {
		line += " --admin " + wording.ShellWord(s.adminURL)
	}
	return line
}
