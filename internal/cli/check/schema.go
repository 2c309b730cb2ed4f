package check

import (
	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/moduleschema"
)

// NewSchema returns the command schema.
func NewSchema(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of module files, for editors",
		Long: `Print the JSON Schema of module files. With it, an editor completes, explains and checks their keys.
The command validate checks more, such as how the documents fit together.`,
		Example: `  statefun-kafka schema > module.schema.json`,
		Args:    cli.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return cli.PrintJSON(p.Out, moduleschema.Schema()) },
	}
}
