// Package admin has the commands that inspect and change a running application through its admin API, such as status, address and retry.
package admin

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// session is one run of a command, with its client of the admin API.
type session struct {
	*cli.Program
	api      *client.Client
	asJSON   bool
	adminURL string // the value of --admin
}

// sessionFlags are the flags that every command of this package has.
type sessionFlags struct {
	cli.AdminFlags
	output cli.OutputFlag
}

// command adds the flags and the help on exit codes to cmd, and makes cmd call run with a session.
func (f *sessionFlags) command(p *cli.Program, cmd *cobra.Command, run func(context.Context, *session, []string) error) *cobra.Command {
	f.Add(cmd.Flags())
	f.output.Add(cmd.Flags())
	cli.PrintsFailuresAsJSON(cmd, cli.ByFlagOrVariable)
	cmd.Long = cmp.Or(cmd.Long, cmd.Short+".") + cli.AdminExitCodes
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		asJSON, err := f.output.IsJSON()
		if err != nil {
			return err
		}
		api, err := f.NewClient(p)
		if err != nil {
			return err
		}
		return run(cmd.Context(), &session{p, api, asJSON, f.URL}, args)
	}
	return cmd
}

// addressCommand is command for a command whose first argument is an address. The arguments that run gets include the address.
func (f *sessionFlags) addressCommand(p *cli.Program, cmd *cobra.Command, run func(context.Context, *session, protocol.Address, []string) error) *cobra.Command {
	return f.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		at, err := parseAddress(args[0])
		if err != nil {
			return err
		}
		return run(ctx, s, at, args)
	})
}

// print writes document as JSON, or calls text, as --output says.
func (s *session) print(document any, text func() error) error {
	if s.asJSON {
		return cli.PrintJSON(s.Out, document)
	}
	return text()
}

// printPartial is print for an answer that may lack parts of the application. If a part is missing, the error is that of checkComplete.
func (s *session) printPartial(document any, missing []adminapi.Missing, text func() error) error {
	if err := s.print(document, text); err != nil {
		return err
	}
	return checkComplete(missing)
}

// nextCommand returns a command line to advise. Pasted into the same shell, it asks the same worker.
func (s *session) nextCommand(words ...string) string {
	line := s.OwnCommands("statefun-kafka " + words[0])
	for _, word := range words[1:] {
		line += " " + wording.ShellWord(word)
	}
	if s.adminURL != "" {
		line += " --admin " + wording.ShellWord(s.adminURL)
	}
	return line
}

// checkComplete returns an error with cli.ExitPartial if an answer lacks a part of the application, because a worker does not answer or a partition
// does not run. The caller has printed the rest of the answer.
func checkComplete(missing []adminapi.Missing) error {
	if len(missing) == 0 {
		return nil
	}
	var texts []string
	for _, m := range missing {
		texts = append(texts, m.String())
	}
	return cli.StderrOnly(&cli.Failure{Title: "Not complete", Detail: "this is not the whole application: " + strings.Join(texts, "; "), ExitCode: cli.ExitPartial})
}
