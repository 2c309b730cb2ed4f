package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewReload returns the command reload.
func NewReload(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Reload the module files of all workers",
		Long: `Reload the module files of all workers, and apply the changes without a restart.

Each worker reads the files that it was started with. It applies the whole module or nothing: after an error it continues with the old
module. The exit code is 7 if a worker has not applied its module.`,
		Example: `  statefun-kafka reload --dry-run
  statefun-kafka reload`,
		Args: cli.NoArgs,
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would change")
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Reload(ctx, dryRun)
		if err != nil {
			return err
		}
		if err := s.print(answer, func() error { return s.printReload(answer.Workers) }); err != nil {
			return err
		}
		return reloadFailure(answer)
	})
}

func (s *session) printReload(workers []control.Reloaded) error {
	for i := range workers {
		w := &workers[i]
		result := "would change"
		switch {
		case w.Problem != "":
			result = "not changed"
		case w.Applied:
			result = "changed"
		case len(w.Changes) == 0:
			result = "no differences"
		}
		fmt.Fprintf(s.Out, "%s: %s\n", wording.ShellWord(w.Worker), result)
		for _, c := range w.Changes {
			fmt.Fprintf(s.Out, "  %s\n", cli.QuoteUnprintable(c.String()))
		}
		for _, warning := range w.Warnings {
			fmt.Fprintf(s.Out, "  warning: %s\n", cli.Flatten(warning))
		}
	}
	return nil
}

// reloadFailure returns an error that names the workers which keep their old module, or nil if all have reloaded.
func reloadFailure(answer *adminapi.ReloadList) error {
	var problems []string
	for _, w := range answer.Workers {
		if w.Problem != "" {
			problems = append(problems, fmt.Sprintf("%s: %s", w.Worker, w.Problem))
		}
	}
	if len(problems) == 0 {
		return checkComplete(answer.Missing)
	}
	for _, m := range answer.Missing {
		problems = append(problems, m.String())
	}
	return &cli.Failure{Title: "Module not changed", Detail: strings.Join(problems, "\n"), ExitCode: cli.ExitPartial}
}
