package admin

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
)

// maxCompletions limits how many ids are offered as completions.
const maxCompletions = 100

// completeFlag registers the completions for the value of a flag.
func completeFlag(cmd *cobra.Command, name string, propose func() []string) {
	err := cmd.RegisterFlagCompletionFunc(name, func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return propose(), cobra.ShellCompDirectiveNoFileComp
	})
	if err != nil {
		panic(err) // the flag does not exist, which is a bug
	}
}

// completeAddress completes a function, and then the ids of that function.
func (f *sessionFlags) completeAddress(p *cli.Program) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		parts := strings.SplitN(typed, "/", 3)
		if len(parts) < 3 {
			return f.CompleteFunctions(cmd, p, "/"), cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveNoFileComp
		}
		return f.Complete(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
			answer, _ := api.Addresses(ctx, client.AddressFilter{Function: parts[0] + "/" + parts[1], Prefix: parts[2]}, maxCompletions)
			for i := range answer.Addresses { // after a timeout the answer has the addresses that came in time
				propose(answer.Addresses[i].Address().String())
			}
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeState completes an address, and then the names of its states.
func (f *sessionFlags) completeState(p *cli.Program) cobra.CompletionFunc {
	address := f.completeAddress(p)
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return address(cmd, args, typed)
		}
		at, err := parseAddress(args[0])
		if len(args) > 1 || err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return f.Complete(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
			if answer, err := api.State(ctx, at); err == nil {
				for i := range answer.State {
					propose(answer.State[i].Name)
				}
			}
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
