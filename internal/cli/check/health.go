package check

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
)

// NewHealth returns the command health.
func NewHealth(p *cli.Program) *cobra.Command {
	admin := cli.AdminFlags{NoDev: true}
	var ready bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether a worker is alive, or ready",
		Long: `Check whether a worker is alive. The exit code is 0 if its admin address answers, else 1. With --ready it is 0 only if all partitions of
the worker run and transactions are committed.

Use it for health checks of containers and in scripts. On the machine of the worker the certificate of an address with TLS is
not checked, because it names the worker and not this machine.`,
		Example: `  statefun-kafka health
  statefun-kafka health --ready --admin http://worker-0:9090
  until statefun-kafka health --ready; do sleep 1; done`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			base, err := admin.BaseURL(p)
			if err != nil {
				return cli.AsUsage(err)
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			return client.Health(ctx, base, ready)
		},
	}
	cmd.Flags().StringVar(&admin.URL, "admin", "", "admin address of the worker, like http://worker-0:9090; default: the worker on this machine")
	cmd.Flags().BoolVar(&ready, "ready", false, "check whether the worker is ready")
	cmd.Flags().DurationVar(&timeout, "timeout", 2*time.Second, "how long to wait for an answer")
	return cmd
}
