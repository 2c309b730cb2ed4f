package admin

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// deadLetterChange describes one of the commands replay and drop.
type deadLetterChange struct{ name, short, long string }

var deadLetterChanges = []deadLetterChange{
	{name: "replay",
		short: "Process dead letters again",
		long: `Send dead letters to their functions again. Each can be replayed once; a second replay is rejected. It is queued behind the messages
that wait for its address.`},
	{name: "drop",
		short: "Mark dead letters as handled, so that they cannot be replayed",
		long:  `Mark dead letters as handled, so that they cannot be replayed. They stay in the topic until its retention ends.`},
}

// NewReplayDrop returns the two commands that change dead letters.
func NewReplayDrop(p *cli.Program) (commands []*cobra.Command) {
	for i := range deadLetterChanges {
		commands = append(commands, deadLetterChanges[i].command(p))
	}
	return commands
}

func (d *deadLetterChange) command(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var change changeFlags
	var filter deadLetterFilterFlags
	cmd := &cobra.Command{
		Use:   d.name + " [PARTITION/OFFSET…]",
		Short: d.short,
		Long: d.long + `

Name dead letters as statefun-kafka dead-letters lists them, or select them with --function, --prefix, --reason, --from and --to. The
command shows the change and asks. If some of several fail, it lists them and exits with 7.`,
		Example: fmt.Sprintf(`  statefun-kafka %[1]s 3/1207
  statefun-kafka %[1]s --function shop/cart --from 2h --dry-run`, d.name),
	}
	change.addWithoutAbandon(cmd.Flags())
	filter.add(cmd, p, &admin)
	return admin.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		switch filtered := filter.given(cmd.Flags()); {
		case len(args) == 0 && !filtered:
			return cli.Usagef("name a dead letter, or select some with --function, --prefix, --reason, --from or --to")
		case len(args) > 0 && filtered:
			return cli.Usagef("give dead letters or a filter, not both")
		case filtered:
			return s.runOperation(ctx, &change, adminapi.NewOperation{Action: d.name, Filter: filter.operationFilter()})
		}
		var letters []control.LetterPosition
		for _, arg := range args {
			at, err := parseDeadLetter(arg)
			if err != nil {
				return err
			}
			letters = append(letters, at)
		}
		if len(letters) == 1 {
			return s.changeOne(ctx, &change, fmt.Sprintf("%s dead letter %s", d.name, letters[0]), client.ChangeDeadLetter(letters[0], d.name))
		}
		return s.runOperation(ctx, &change, adminapi.NewOperation{Action: d.name, Letters: letters})
	})
}

func parseDeadLetter(text string) (at control.LetterPosition, err error) {
	partition, offset, found := strings.Cut(text, "/")
	p, errPartition := strconv.ParseUint(partition, 10, 31)
	o, errOffset := strconv.ParseUint(offset, 10, 63)
	if !found || errPartition != nil || errOffset != nil {
		return at, cli.Usagef("%s is no dead letter: want PARTITION/OFFSET, like 3/1207", wording.ShellWord(text))
	}
	return control.LetterPosition{Partition: int32(p), Offset: int64(o)}, nil
}
