package cli

import (
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestTheReferenceShowsHelpTextsAsTheyAre(t *testing.T) {
	t.Parallel()
	nothing := func(*cobra.Command, []string) {}
	root := &cobra.Command{Use: "program"}
	root.AddGroup(&cobra.Group{ID: "change", Title: "Change things:"})
	root.PersistentFlags().String("log-level", "info", "lowest level")
	state := &cobra.Command{Use: "state", Short: "Read state", GroupID: "change"}
	state.PersistentFlags().StringP("output", "o", "", "text|json")
	get := &cobra.Command{
		Use: "get ADDRESS", Short: "Print a state", Run: nothing, Example: "  program state get a\n  program state get b",
		Long: "Print shop/* of STATE_DIR or _x.\n- is <stdin>, and exits with\n1. Always.\n\nKinds:\n  a*  all",
	}
	get.Flags().Int("limit", 5, "most `ROWS`")
	state.AddCommand(get, &cobra.Command{Use: "secret", Hidden: true, Run: nothing})
	root.AddCommand(state)

	page := reference(root)
	for _, want := range []string{
		"| Change things | |\n|---|---|\n| [`state`](#state) | Read state |\n| [`state get`](#state-get) | Print a state |\n",
		"\n### state get\n\n```text\nUsage: program state get ADDRESS [flags]\n```\n",
		"\nPrint shop/\\* of STATE_DIR or \\_x.\n\\- is \\<stdin>, and exits with\n1\\. Always.\n\n```text\nKinds:\n  a*  all\n```\n",
		"| `--limit ROWS` | most ROWS (default 5) |\n| `-o, --output string` | text\\|json |\n\n```sh\nprogram state get a\nprogram state get b\n```\n",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the reference lacks\n%s\nIt is\n%s", want, page)
		}
	}
	if strings.Contains(page, "secret") || strings.Count(page, "--log-level") != 1 {
		t.Errorf("the reference has a hidden command, or does not have the flag of all commands once:\n%s", page)
	}
}

func TestTheReferenceExplainsASharedFlagOnce(t *testing.T) {
	t.Parallel()
	root := &cobra.Command{Use: "program"}
	root.AddGroup(&cobra.Group{ID: "all", Title: "All:"})
	add := func(name, meaning string) {
		cmd := &cobra.Command{Use: name, GroupID: "all", Run: func(*cobra.Command, []string) {}}
		cmd.Flags().String("output", "", meaning)
		root.AddCommand(cmd)
	}
	for i := range minSharingCommands {
		add("list"+strconv.Itoa(i), "text or json")
	}
	add("export", "file to write")

	page := reference(root)
	for text, want := range map[string]int{"text or json": 1, "file to write": 1, "[Shared flags](#shared-flags): `--output`.": minSharingCommands} {
		if got := strings.Count(page, text); got != want {
			t.Errorf("the reference has %q %d times, want %d:\n%s", text, got, want, page)
		}
	}
}

func TestTheReferenceExplainsSharedExitCodesOnce(t *testing.T) {
	t.Parallel()
	root := &cobra.Command{Use: "program"}
	root.AddGroup(&cobra.Group{ID: "all", Title: "All:"})
	for name, help := range map[string]string{"skip": "Skip." + AdminExitCodes, "drop": "Drop." + AdminExitCodes, "check": "Exit codes: 0 equal."} {
		root.AddCommand(&cobra.Command{Use: name, Long: help, GroupID: "all", Run: func(*cobra.Command, []string) {}})
	}

	page := reference(root)
	for text, want := range map[string]int{AdminExitCodes: 1, "(#shared-exit-codes)": 2, "Exit codes: 0 equal.": 1} {
		if got := strings.Count(page, text); got != want {
			t.Errorf("the reference has %q %d times, want %d:\n%s", text, got, want, page)
		}
	}
}
