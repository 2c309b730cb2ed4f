package main

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// filterFlags select addresses.
type filterFlags struct{ function, prefix, status string }

func (f *filterFlags) add(cmd *cobra.Command, p *program, admin *sessionFlags) {
	flags := cmd.Flags()
	flags.StringVar(&f.function, "function", "", "only addresses of this function, NAMESPACE/NAME")
	flags.StringVar(&f.prefix, "prefix", "", "only addresses whose id begins with this")
	flags.StringVar(&f.status, "status", "", "only addresses that are "+strings.Join(statuses, ", ")+"; paused are those paused one by one, not with their function")
	completeFlag(cmd, "function", func() []string { return admin.completeFunctions(cmd, p, "") })
	completeFlag(cmd, "status", func() []string { return statuses })
}

var statuses = []string{
	string(control.StatusFailing), string(control.StatusWaiting), string(control.StatusCalling), string(control.StatusPaused), string(control.StatusIdle),
}

func (f *filterFlags) given(flags *pflag.FlagSet) bool {
	return flags.Changed("function") || flags.Changed("prefix") || flags.Changed("status")
}

func (f *filterFlags) filter() client.AddressFilter {
	return client.AddressFilter{Function: f.function, Prefix: f.prefix, Status: f.status}
}
