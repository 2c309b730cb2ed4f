package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"
)

// NewVersion returns the command version.
func NewVersion(p *Program) *cobra.Command {
	var output ExplicitOutputFlag
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Example: `  statefun-kafka version
  statefun-kafka version --output json`,
		Args: output.WrapArgs(NoArgs),
		RunE: func(*cobra.Command, []string) error {
			asJSON, err := output.IsJSON()
			if err != nil {
				return err
			}
			if asJSON {
				return PrintJSON(p.Out, struct {
					Version string `json:"version"`
					Go      string `json:"go"`
					OS      string `json:"os"`
					Arch    string `json:"arch"`
				}{p.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH})
			}
			_, err = fmt.Fprintln(p.Out, versionLine(p.Version))
			return err
		},
	}
	output.Add(cmd.Flags())
	PrintsFailuresAsJSON(cmd, ByFlag)
	return cmd
}

// versionLine is the text that the command version and the flag --version print.
func versionLine(version string) string {
	return fmt.Sprintf("statefun-kafka %s (%s, %s/%s)", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
