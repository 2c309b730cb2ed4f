package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// version is set by the build: -ldflags "-X main.version=1.2.3".
var version = ""

func newVersion(p *program) *cobra.Command {
	var output lateOutputFlag
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Example: `  statefun-kafka version
  statefun-kafka version --output json`,
		Args: output.given(noArguments),
		RunE: func(*cobra.Command, []string) error {
			asJSON, err := output.json()
			if err != nil {
				return err
			}
			if asJSON {
				return printDocument(p.out, struct {
					Version string `json:"version"`
					Go      string `json:"go"`
					OS      string `json:"os"`
					Arch    string `json:"arch"`
				}{p.version, runtime.Version(), runtime.GOOS, runtime.GOARCH})
			}
			_, err = fmt.Fprintln(p.out, versionLine(p.version))
			return err
		},
	}
	output.add(cmd.Flags())
	printsJSON(cmd, byFlag)
	return cmd
}

// versionLine is what people get, of the command as of the flag --version.
func versionLine(version string) string {
	return fmt.Sprintf("statefun-kafka %s (%s, %s/%s)", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// versionText is the version that the build was given; else what the Go tool noted of the source, which is a module version
// for go install and a commit for a build in a work tree.
func versionText(given string) string {
	if given != "" {
		return given
	}
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	if v := build.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	text, dirty := "development", ""
	for _, s := range build.Settings {
		switch {
		case s.Key == "vcs.revision" && len(s.Value) >= 12:
			text += " " + s.Value[:12]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = " with changes"
		}
	}
	return text + dirty
}
