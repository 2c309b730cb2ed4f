package admin

import (
	"context"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
)

// NewConsole returns the command console.
func NewConsole(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	cmd := &cobra.Command{
		Use:     "console",
		Short:   "Print a link that logs you in to the console",
		Example: `  statefun-kafka console --output json`,
		Args:    cli.NoArgs,
	}
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		token, err := s.api.AcceptedToken(ctx)
		if err != nil {
			return err
		}
		link := s.api.URL() + "/"
		if token != "" {
			link += "login#" + url.Values{"token": {token}}.Encode() // A browser sends the fragment to no server.
		}
		return s.print(map[string]string{"link": link, "token": token}, func() error {
			_, err := fmt.Fprintln(s.Out, link)
			return err
		})
	})
}
