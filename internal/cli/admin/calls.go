package admin

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

const (
	maxValueWidth = 40 // limits a value in the table of calls
	maxCallParts  = 3  // limits how many inputs, states or messages of one call the table shows
)

// NewCalls returns the command calls.
func NewCalls(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var filter client.CallFilter
	var from, to cli.TimeFlag
	var limit int
	var file string
	cmd := &cobra.Command{
		Use:   "calls [NAMESPACE/NAME/ID]",
		Short: "List recorded calls: their input, and what they changed and sent",
		Long: `List the newest recorded calls of an address, of a function or of the whole application, and the gaps in which calls may be missing.
The module has to have the key recording.

The table has the newest call last, and cuts values. --output json has the newest first, with whole values.`,
		Example: `  statefun-kafka calls shop/cart/ada --from 1h
  statefun-kafka calls --wrote mails --key ada --from 10:00 --to 10:01    # why is this record there?
  statefun-kafka calls --function shop/cart --limit 200 --save cart.jsonl`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			return oneAddress(cmd, args)
		},
		ValidArgsFunction: admin.completeAddress(p),
	}
	flags := cmd.Flags()
	flags.StringVar(&filter.Function, "function", "", "only calls of this function, NAMESPACE/NAME")
	flags.Var(&from, "from", "only calls since then: 2h ago is 2h, or a time like 10:00 or 2026-01-31T12:00:00Z")
	flags.Var(&to, "to", "only calls before then")
	flags.StringVar(&filter.Outcome, "outcome", "", "only calls that are "+strings.Join(outcomes, ", ")+"; changed are the changes of operators")
	flags.StringVar(&filter.Wrote, "wrote", "", "only calls that sent a record to this topic")
	flags.StringVar(&filter.Key, "key", "", "with --wrote: only if the record has this key")
	flags.IntVar(&limit, "limit", 100, "most calls to list; 0: all of them")
	flags.StringVar(&file, "save", "", "write the calls to this file, one line of JSON for each, instead of listing them")
	completeFlag(cmd, "function", func() []string { return admin.CompleteFunctions(cmd, p, "") })
	completeFlag(cmd, "outcome", func() []string { return outcomes })
	return admin.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		if from.InFuture() {
			return cli.Usagef(cli.FromInFutureFormat, cli.LocalTime(from.Time))
		}
		filter.From, filter.To = from.OrNil(), to.OrNil()
		if err := completeCallFilter(&filter, args, limit); err != nil {
			return err
		}
		if flags.Changed("save") {
			return s.saveCalls(ctx, filter, limit, file)
		}
		answer, err := s.api.Calls(ctx, filter, limit)
		if err != nil {
			return err
		}
		return s.print(answer, func() error { return s.printCalls(answer, filter.Address == nil) })
	})
}

// completeCallFilter adds the address from the arguments to the filter, and rejects flags that contradict each other.
func completeCallFilter(f *client.CallFilter, args []string, limit int) error {
	addresses, err := parseAddresses(args)
	switch {
	case err != nil:
		return err
	case len(addresses) > 0 && f.Function != "":
		return cli.Usagef("give an address or --function, not both")
	case f.Key != "" && f.Wrote == "":
		return cli.Usagef("--key needs the topic of the record: give it with --wrote")
	case f.From != nil && f.To != nil && !f.From.Before(*f.To):
		return cli.Usagef("--from has to be before --to")
	case limit < 0:
		return cli.Usagef("--limit %d: want a number of calls, or 0 for all", limit)
	case len(addresses) > 0:
		f.Address = &addresses[0]
	}
	return nil
}

// savedCalls is the JSON document of calls --save.
type savedCalls struct {
	File       string        `json:"file"`
	Calls      int           `json:"calls"`
	Incomplete int           `json:"incomplete"` // calls that lack values
	Gaps       []control.Gap `json:"gaps"`
	More       bool          `json:"more"`
}

// saveCalls writes the calls to a file. An earlier file is replaced only if all calls were read and there is at least one.
func (s *session) saveCalls(ctx context.Context, f client.CallFilter, limit int, file string) error {
	saved := savedCalls{File: file}
	err := cli.WriteAtomically(file, cli.PrivateFile, func(to io.Writer) (err error) {
		w := bufio.NewWriter(to)
		var written error
		saved.Gaps, err = s.api.RecordedCalls(ctx, f, func(c *recording.Call) bool {
			saved.More = limit > 0 && saved.Calls == limit
			if saved.More {
				return false
			}
			saved.Calls++
			if !c.Whole() {
				saved.Incomplete++
			}
			written = rehearsal.WriteCall(w, c)
			return written == nil
		})
		if err == nil && saved.Calls == 0 {
			printGaps(s.Err, saved.Gaps)
			err = &cli.Failure{Title: "No call", ExitCode: cli.ExitNotFound, Detail: "no recorded call was found, so " + wording.ShellWord(file) + " was not written"}
		}
		return cmp.Or(err, written, w.Flush())
	})
	if err != nil {
		return err
	}
	return s.print(saved, func() error {
		fmt.Fprintf(s.Out, "saved %s to %s\n", cli.Count(saved.Calls, "call"), wording.ShellWord(file))
		if saved.Incomplete > 0 {
			fmt.Fprintf(s.Out, "Values are masked or missing in %d of them.\n", saved.Incomplete)
		}
		printGaps(s.Out, saved.Gaps)
		s.printMoreCalls(saved.More)
		return nil
	})
}

func (s *session) printCalls(answer *client.Calls, withAddress bool) error {
	t := cli.NewTable("TIME", "ADDRESS", "OUTCOME", "INPUT", "STATE", "SENT", "NOTE")
	for i := range slices.Backward(answer.Calls) {
		c := &answer.Calls[i]
		address, outcome, note := "", "", cli.FailureCause(c.Note)
		if withAddress {
			address = wording.AddressWord(c.Function + "/" + c.ID)
		}
		if c.Outcome != recording.Answered.String() {
			outcome = cli.QuoteUnprintable(c.Outcome)
		}
		if c.Partial && note == "" {
			note = "too large to record"
		}
		t.Add(cli.LocalTime(c.Time), address, outcome, joinFirst(c.Inputs, inputText), stateCell(c), joinFirst(c.Sent, sentText), note)
	}
	if len(answer.Calls) == 0 {
		fmt.Fprintln(s.Out, "no call")
	} else if err := t.Print(s.Out); err != nil {
		return err
	}
	printGaps(s.Out, answer.Gaps)
	s.printMoreCalls(answer.More)
	return nil
}

func (s *session) printMoreCalls(more bool) {
	if more {
		fmt.Fprintf(s.Out, "\nThere are older calls: --limit 0 takes all, --from and --to select.\n")
	}
}

func printGaps(to io.Writer, gaps []control.Gap) {
	for _, g := range slices.Backward(gaps) {
		word := "partition"
		if len(g.Partitions) > 1 {
			word += "s"
		}
		fmt.Fprintf(to, "gap: %s (%s %s)\n", cli.Flatten(g.Sentence(cli.LocalTime)), word, adminapi.Ranges(g.Partitions))
	}
}

// joinFirst joins the first elements of a list into one cell, and counts the rest.
func joinFirst[T any](all []T, text func(*T) string) string {
	var parts []string
	for i := range min(len(all), maxCallParts) {
		parts = append(parts, text(&all[i]))
	}
	if more := len(all) - maxCallParts; more > 0 {
		parts = append(parts, fmt.Sprintf("%d more", more))
	}
	return strings.Join(parts, "; ")
}

func inputText(in *adminapi.CallInput) string {
	switch {
	case in.Origin != nil:
		return fmt.Sprintf("%s/%d/%d %s", cli.QuoteUnprintable(in.Origin.Topic), in.Origin.Partition, in.Origin.Offset, briefValue(&in.Value))
	case in.From != "":
		return "from " + cli.Truncate(wording.AddressWord(in.From), maxValueWidth) + " " + briefValue(&in.Value)
	}
	return briefValue(&in.Value)
}

// stateCell has the states that a call has written, and then its maps.
func stateCell(c *adminapi.RecordedCall) string {
	var parts []string
	for _, v := range c.State {
		if v.Written {
			parts = append(parts, writtenText(briefName(v.Name), v.Before, v.After))
		}
	}
	for i := range c.Maps {
		parts = append(parts, callMapText(&c.Maps[i]))
	}
	return joinFirst(parts, func(part *string) string { return *part })
}

// callMapText has the first changed entries of a map, and counts the others and the reads.
func callMapText(m *adminapi.CallMap) string {
	var parts []string
	if m.Cleared {
		parts = append(parts, "cleared")
	}
	changed := m.Entries[:min(m.Changed, len(m.Entries), maxCallParts)]
	for _, e := range changed {
		key := "(hidden)"
		if e.Key != nil {
			key = briefName(*e.Key)
		}
		parts = append(parts, writtenText(key, e.Before, e.After))
	}
	if more := m.Changed - len(changed); more > 0 {
		parts = append(parts, fmt.Sprintf("%d more changed", more))
	}
	if m.Read > 0 {
		parts = append(parts, fmt.Sprintf("%d read", m.Read))
	}
	if m.Hidden {
		parts = append(parts, "(hidden)")
	}
	return briefName(m.Name) + " [" + strings.Join(parts, ", ") + "]"
}

func briefName(name string) string { return cli.Truncate(wording.ShellWord(name), maxValueWidth) }

func writtenText(name string, before, after *adminapi.CallValue) string {
	switch {
	case after == nil:
		return name + " deleted"
	case before == nil:
		return name + " = " + briefValue(after)
	}
	return name + " " + briefValue(before) + " → " + briefValue(after)
}

func sentText(m *adminapi.CallSent) string {
	to := cli.Truncate(wording.AddressWord(m.To), maxValueWidth)
	if m.Tombstone {
		to = "tombstone to " + to
	}
	switch {
	case m.Kind == "forget":
		return "forgot the address"
	case m.Kind == "cancel":
		return "cancelled " + cli.Truncate(wording.ShellWord(m.Token), maxValueWidth)
	case m.Due != nil:
		return to + " at " + cli.LocalTime(*m.Due)
	case m.Kind == "delayed":
		return fmt.Sprintf("%s in %s", to, time.Duration(m.DelaySeconds*float64(time.Second)))
	case m.Key != "":
		return fmt.Sprintf("%s: %s, key %s", to, cli.QuoteUnprintable(m.Topic), cli.Truncate(wording.ShellWord(m.Key), maxValueWidth))
	case m.Topic != "":
		return to + ": " + cli.QuoteUnprintable(m.Topic)
	}
	return to
}

func briefValue(v *adminapi.CallValue) string {
	switch {
	case v.Hidden:
		return "(hidden)"
	case v.Bytes == nil && v.Size > 0:
		return "(" + cli.Count(v.Size, "byte") + ")"
	}
	return cli.Truncate(valueText(&v.Value), maxValueWidth)
}

var outcomes = []string{recording.Answered.String(), recording.Failed.String(), recording.GivenUp.String(), recording.Changed.String()}
