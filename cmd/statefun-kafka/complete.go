package main

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// completeTimeout limits how long a shell waits for completions.
const completeTimeout = 2 * time.Second

// mostProposals limits how many ids are offered as completions.
const mostProposals = 100

// completeFlag proposes values for a flag.
func completeFlag(cmd *cobra.Command, name string, propose func() []string) {
	err := cmd.RegisterFlagCompletionFunc(name, func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return propose(), cobra.ShellCompDirectiveNoFileComp
	})
	if err != nil {
		panic(err) // the flag does not exist: a mistake in this program
	}
}

// ask returns the completions that query proposes with the help of the admin API. After an error there are none, because a shell has no
// place for a message. Texts that are not printable are dropped: a shell reads one completion from each line, and a description after a tab.
func (f *adminFlags) ask(cmd *cobra.Command, p *program, query func(ctx context.Context, api *client.Client, propose func(string))) (list []string) {
	if err := readEnvironment(cmd.Flags(), p.lookupEnv); err != nil {
		return nil
	}
	api, err := f.newClient(p)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(cmd.Context()), completeTimeout)
	defer cancel()
	query(ctx, api, func(text string) {
		if wording.Printable(text) {
			list = append(list, text)
		}
	})
	return list
}

// completeFunctions returns the functions of the application as completions, each followed by suffix.
func (f *adminFlags) completeFunctions(cmd *cobra.Command, p *program, suffix string) []string {
	return f.ask(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
		if answer, err := api.Functions(ctx); err == nil {
			for i := range answer.Functions {
				propose(answer.Functions[i].Function + suffix)
			}
		}
	})
}

// completeAddress proposes functions, and then the ids of the one that is typed.
func (f *sessionFlags) completeAddress(p *program) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		parts := strings.SplitN(typed, "/", 3)
		if len(parts) < 3 {
			return f.completeFunctions(cmd, p, "/"), cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveNoFileComp
		}
		return f.ask(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
			answer, _ := api.Addresses(ctx, client.AddressFilter{Function: parts[0] + "/" + parts[1], Prefix: parts[2]}, mostProposals)
			for i := range answer.Addresses { // after a timeout the answer has the addresses that came in time
				propose(answer.Addresses[i].Address().String())
			}
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeState proposes an address, and then the names of its states.
func (f *sessionFlags) completeState(p *program) cobra.CompletionFunc {
	address := f.completeAddress(p)
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return address(cmd, args, typed)
		}
		at, err := parseAddress(args[0])
		if len(args) > 1 || err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return f.ask(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
			if answer, err := api.State(ctx, at); err == nil {
				for i := range answer.State {
					propose(answer.State[i].Name)
				}
			}
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
