package main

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
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

const (
	// callTime can be pasted into --at and --to, where it means the state before that call.
	callTime = "2006-01-02T15:04:05.000"
	// valueCells is how much of a value the table of calls shows, and callParts how many inputs, states or messages of one call.
	valueCells, callParts = 40, 3
)

var outcomes = []string{recording.Answered.String(), recording.Failed.String(), recording.GivenUp.String(), recording.Changed.String()}

func newCalls(p *program) *cobra.Command {
	var admin sessionFlags
	var filter client.CallFilter
	var from, to moment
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
	completeFlag(cmd, "function", func() []string { return admin.completeFunctions(cmd, p, "") })
	completeFlag(cmd, "outcome", func() []string { return outcomes })
	return admin.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		if from.inFuture() {
			return usagef(fromInFuture, localTime(from.time))
		}
		filter.From, filter.To = from.given(), to.given()
		if err := completeCallFilter(&filter, args, limit); err != nil {
			return err
		}
		if flags.Changed("save") {
			return s.saveCalls(ctx, filter, limit, file)
		}
		answer, err := s.api.Calls(ctx, filter, limit)
		if err != nil {
			return tooOld(err)
		}
		return s.print(answer, func() error { return s.printCalls(answer, filter.Address == nil) })
	})
}

const fromInFuture = "--from %s is in the future: a time without a date is one of today"

// completeCallFilter adds the address of the arguments, and refuses flags that do not go together.
func completeCallFilter(f *client.CallFilter, args []string, limit int) error {
	addresses, err := parseAddresses(args)
	switch {
	case err != nil:
		return err
	case len(addresses) > 0 && f.Function != "":
		return usagef("give an address or --function, not both")
	case f.Key != "" && f.Wrote == "":
		return usagef("--key needs the topic of the record: give it with --wrote")
	case f.From != nil && f.To != nil && !f.From.Before(*f.To):
		return usagef("--from has to be before --to")
	case limit < 0:
		return usagef("--limit %d: want a number of calls, or 0 for all", limit)
	case len(addresses) > 0:
		f.Address = &addresses[0]
	}
	return nil
}

// callsFile is what --save has done.
type callsFile struct {
	File       string        `json:"file"`
	Calls      int           `json:"calls"`
	Incomplete int           `json:"incomplete"` // calls that lack values
	Gaps       []control.Gap `json:"gaps"`
	More       bool          `json:"more"`
}

// saveCalls leaves an earlier file alone unless it has all calls for the new one, and at least one.
func (s *session) saveCalls(ctx context.Context, f client.CallFilter, limit int, file string) error {
	saved := callsFile{File: file}
	err := writeWhole(file, privateFile, func(to io.Writer) (err error) {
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
			printGaps(s.err, saved.Gaps)
			err = &failure{Title: "No call", ExitCode: exitNotFound, Detail: "no recorded call was found, so " + wording.ShellWord(file) + " was not written"}
		}
		return cmp.Or(tooOld(err), written, w.Flush())
	})
	if err != nil {
		return err
	}
	return s.print(saved, func() error {
		fmt.Fprintf(s.out, "saved %s to %s\n", count(saved.Calls, "call"), wording.ShellWord(file))
		if saved.Incomplete > 0 {
			fmt.Fprintf(s.out, "Values are masked or missing in %d of them.\n", saved.Incomplete)
		}
		printGaps(s.out, saved.Gaps)
		s.printMoreCalls(saved.More)
		return nil
	})
}

func (s *session) printCalls(answer *client.Calls, withAddress bool) error {
	t := newTable("TIME", "ADDRESS", "OUTCOME", "INPUT", "STATE", "SENT", "NOTE")
	for i := range slices.Backward(answer.Calls) {
		c := &answer.Calls[i]
		address, outcome, note := "", "", cause(c.Note)
		if withAddress {
			address = wording.AddressWord(c.Function + "/" + c.ID)
		}
		if c.Outcome != recording.Answered.String() {
			outcome = oneLine(c.Outcome)
		}
		if c.Partial && note == "" {
			note = "too large to record"
		}
		written := slices.DeleteFunc(slices.Clone(c.State), func(v adminapi.CallState) bool { return !v.Written })
		t.add(localTime(c.Time), address, outcome, firstParts(c.Inputs, inputText), firstParts(written, writtenText), firstParts(c.Sent, sentText), note)
	}
	if len(answer.Calls) == 0 {
		fmt.Fprintln(s.out, "no call")
	} else if err := t.print(s.out); err != nil {
		return err
	}
	printGaps(s.out, answer.Gaps)
	s.printMoreCalls(answer.More)
	return nil
}

func (s *session) printMoreCalls(more bool) {
	if more {
		fmt.Fprintf(s.out, "\nThere are older calls: --limit 0 takes all, --from and --to select.\n")
	}
}

func printGaps(to io.Writer, gaps []control.Gap) {
	for _, g := range slices.Backward(gaps) {
		word := "partition"
		if len(g.Partitions) > 1 {
			word += "s"
		}
		fmt.Fprintf(to, "gap: %s (%s %s)\n", prose(g.Sentence(localTime)), word, adminapi.Ranges(g.Partitions))
	}
}

func localTime(t time.Time) string { return t.Local().Format(callTime) }

// firstParts is one cell for a list.
func firstParts[T any](all []T, text func(*T) string) string {
	var parts []string
	for i := range min(len(all), callParts) {
		parts = append(parts, text(&all[i]))
	}
	if more := len(all) - callParts; more > 0 {
		parts = append(parts, fmt.Sprintf("%d more", more))
	}
	return strings.Join(parts, "; ")
}

func inputText(in *adminapi.CallInput) string {
	switch {
	case in.Origin != nil:
		return fmt.Sprintf("%s/%d/%d %s", oneLine(in.Origin.Topic), in.Origin.Partition, in.Origin.Offset, briefValue(&in.Value))
	case in.From != "":
		return "from " + cut(wording.AddressWord(in.From), valueCells) + " " + briefValue(&in.Value)
	}
	return briefValue(&in.Value)
}

func writtenText(v *adminapi.CallState) string {
	switch name := cut(wording.ShellWord(v.Name), valueCells); {
	case v.After == nil:
		return name + " deleted"
	case v.Before == nil:
		return name + " = " + briefValue(v.After)
	default:
		return name + " " + briefValue(v.Before) + " → " + briefValue(v.After)
	}
}

func sentText(m *adminapi.CallSent) string {
	to := cut(wording.AddressWord(m.To), valueCells)
	switch {
	case m.Kind == "cancel":
		return "cancelled " + cut(wording.ShellWord(m.Token), valueCells)
	case m.Kind == "delayed":
		return fmt.Sprintf("%s in %s", to, time.Duration(m.DelaySeconds*float64(time.Second)))
	case m.Key != "":
		return fmt.Sprintf("%s: %s, key %s", to, oneLine(m.Topic), cut(wording.ShellWord(m.Key), valueCells))
	case m.Topic != "":
		return to + ": " + oneLine(m.Topic)
	}
	return to
}

func briefValue(v *adminapi.CallValue) string {
	switch {
	case v.Hidden:
		return "(hidden)"
	case v.Bytes == nil && v.Size > 0:
		return "(" + count(v.Size, "byte") + ")"
	}
	return cut(valueText(&v.Value), valueCells)
}
