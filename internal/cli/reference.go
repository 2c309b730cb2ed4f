package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// generatedMark divides the reference of commands: people write what is above it.
const generatedMark = "<!-- The rest of this page is made from the help texts by: go run ./cmd/statefun-kafka reference docs/reference/commands.md -->\n"

// NewReference returns the hidden command reference, which writes the help texts into the manual's page of commands.
func NewReference() *cobra.Command {
	return &cobra.Command{
		Use:    "reference FILE",
		Short:  "Write the generated part of the manual's page of commands",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			old, err := os.ReadFile(args[0])
			if err != nil {
				return fmt.Errorf("read the page of commands: %w", err)
			}
			written, _, found := strings.Cut(string(old), generatedMark)
			if !found {
				return fmt.Errorf("%s does not say where its generated part begins: add the line %s", args[0], strings.TrimSpace(generatedMark))
			}
			return WriteAtomically(args[0], PublicFile, func(to io.Writer) error {
				_, err := io.WriteString(to, written+generatedMark+reference(cmd.Root()))
				return err
			})
		},
	}
}

// reference returns all commands in Markdown, in the groups of the help.
func reference(root *cobra.Command) string {
	var list, sections strings.Builder
	global, shared := flagRows{}, sharedFlags(root)
	root.PersistentFlags().VisitAll(global.add)
	for _, group := range root.Groups() {
		title := strings.TrimSuffix(group.Title, ":")
		fmt.Fprintf(&list, "\n| %s | |\n|---|---|\n", title)
		fmt.Fprintf(&sections, "\n## %s\n", title)
		for _, cmd := range documented(root) {
			if cmd.GroupID == group.ID && cmd.Name() != "completion" { // whose help is a page of Cobra's for each shell
				referenceSection(&list, &sections, cmd, shared)
			}
		}
	}
	return "\n## All commands\n" + list.String() + "\n## Flags of all commands\n" + global.table() +
		"\n## Shared flags\n\nMany commands have these flags. The section of each command names those that it takes.\n" + shared.table() +
		"\n## Shared exit codes\n" + markdownParagraphs(AdminExitCodes) + sections.String()
}

// referenceSection adds a command and those below it to the list of all commands, and gives each a section.
func referenceSection(list, sections *strings.Builder, cmd *cobra.Command, shared flagRows) {
	name := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
	fmt.Fprintf(list, "| [`%s`](#%s) | %s |\n", name, strings.ReplaceAll(name, " ", "-"), markdown(cmd.Short))
	fmt.Fprintf(sections, "\n### %s\n\n```text\nUsage: %s\n```\n", name, cmd.UseLine())
	before, after, hasCodes := strings.Cut(cmp.Or(cmd.Long, cmd.Short+"."), AdminExitCodes)
	sections.WriteString(markdownParagraphs(before + after))
	if hasCodes {
		sections.WriteString("\n[Shared exit codes](#shared-exit-codes).\n")
	}
	sections.WriteString(referenceFlags(cmd, shared))
	if cmd.Example != "" {
		fmt.Fprintf(sections, "\n```sh\n%s\n```\n", strings.ReplaceAll(strings.TrimSpace(cmd.Example), "\n  ", "\n"))
	}
	for _, c := range documented(cmd) {
		referenceSection(list, sections, c, shared)
	}
}

// markdownParagraphs converts a help text to Markdown. A paragraph with indented lines stays as it is.
func markdownParagraphs(text string) string {
	var b strings.Builder
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		indented := func(line string) bool { return strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t") }
		if slices.ContainsFunc(strings.Split(paragraph, "\n"), indented) {
			fmt.Fprintf(&b, "\n```text\n%s\n```\n", paragraph)
		} else {
			fmt.Fprintf(&b, "\n%s\n", markdown(paragraph))
		}
	}
	return b.String()
}

var (
	// markup are the characters that Markdown would not show. An underscore within a word is shown.
	markup = regexp.MustCompile("(?m)[\\\\*`<\\[|$~]|\\b_|_\\b|^[#>+]|^- ")
	// numbered is the start of a line that Markdown would take for an item of a numbered list.
	numbered = regexp.MustCompile(`(?m)^(\d+)([.)] )`)
)

// markdown escapes plain text so that Markdown shows it as it is.
func markdown(text string) string {
	return numbered.ReplaceAllString(markup.ReplaceAllString(text, `\$0`), `$1\$2`)
}
