package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// minSharingCommands is how many commands must have a flag before the reference explains it in one place. A rarer flag, such as a filter,
// is only understood beside its command.
const minSharingCommands = 6

// flagRows are rows of a Markdown table, by the name of their flag.
type flagRows map[string]string

func (rows flagRows) add(f *pflag.Flag) {
	if _, listed := rows[f.Name]; !listed && !f.Hidden && f.Name != "help" {
		name, usage := describeFlag(f)
		rows[f.Name] = fmt.Sprintf("| `%s` | %s |\n", strings.ReplaceAll(name, "|", `\|`), markdown(strings.ReplaceAll(usage, "\n", " ")))
	}
}

// table returns nothing if there are no rows.
func (rows flagRows) table() string {
	if len(rows) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\n| Flag | Meaning |\n|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		b.WriteString(rows[name])
	}
	return b.String()
}

// commandFlags returns the flags of a command, without those of all commands.
func commandFlags(cmd *cobra.Command) flagRows {
	rows := flagRows{}
	for c := cmd; c.HasParent(); c = c.Parent() {
		c.PersistentFlags().VisitAll(rows.add)
	}
	cmd.NonInheritedFlags().VisitAll(rows.add)
	return rows
}

// sharedFlags returns the flags that many commands describe in the same words. If a name has several meanings, only the commonest is shared.
func sharedFlags(root *cobra.Command) flagRows {
	shared, uses := flagRows{}, map[string]int{}
	for queue := documented(root); len(queue) > 0; queue = slices.Concat(queue[1:], documented(queue[0])) {
		for name, row := range commandFlags(queue[0]) {
			uses[row]++
			if uses[row] >= minSharingCommands && uses[row] > uses[shared[name]] {
				shared[name] = row
			}
		}
	}
	return shared
}

// referenceFlags returns the table of a command's own flags, and the names of its shared flags.
func referenceFlags(cmd *cobra.Command, shared flagRows) string {
	own := commandFlags(cmd)
	var names []string
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if own[name] == shared[name] {
			names = append(names, "`--"+name+"`")
			delete(own, name)
		}
	}
	if len(names) == 0 {
		return own.table()
	}
	return own.table() + "\n[Shared flags](#shared-flags): " + strings.Join(names, ", ") + ".\n"
}
