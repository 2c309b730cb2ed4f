package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// deadLetterFlags select dead letters.
type deadLetterFlags struct {
	function, prefix, reason string
	from, to                 moment
}

func (f *deadLetterFlags) add(cmd *cobra.Command, p *program, admin *sessionFlags) {
	flags := cmd.Flags()
	flags.StringVar(&f.function, "function", "", "only messages for this function, NAMESPACE/NAME")
	flags.StringVar(&f.prefix, "prefix", "", "only those whose key, or id, begins with this")
	flags.StringVar(&f.reason, "reason", "", "only those with this reason, as the list shows it")
	flags.Var(&f.from, "from", "only those given up since then: 2h ago is 2h, or a time like 2026-01-31T12:00:00Z")
	flags.Var(&f.to, "to", "only those given up before then")
	completeFlag(cmd, "function", func() []string { return admin.completeFunctions(cmd, p, "") })
}

func (f *deadLetterFlags) given(flags *pflag.FlagSet) bool {
	return slices.ContainsFunc([]string{"function", "prefix", "reason", "from", "to"}, flags.Changed)
}

func (f *deadLetterFlags) filter() client.DeadLetterFilter {
	return client.DeadLetterFilter{Function: f.function, Prefix: f.prefix, Reason: f.reason, From: f.from.given(), To: f.to.given()}
}

// selection is the filter for an operation.
func (f *deadLetterFlags) selection() *adminapi.OperationFilter {
	return &adminapi.OperationFilter{Function: f.function, Prefix: f.prefix, Reason: f.reason, From: f.from.given(), To: f.to.given()}
}

// moment is a flag for a time in the past.
type moment struct{ time time.Time }

// String implements pflag.Value.
func (m *moment) String() string {
	if m.time.IsZero() {
		return ""
	}
	return m.time.Format(time.RFC3339Nano)
}

func (m *moment) given() *time.Time {
	if m.time.IsZero() {
		return nil
	}
	return &m.time
}

// inFuture reports whether the time has not come yet, by more than clocks differ.
func (m *moment) inFuture() bool { return time.Until(m.time) > time.Minute }

// Type implements pflag.Value.
func (m *moment) Type() string { return "TIME" }

// Set implements pflag.Value.
func (m *moment) Set(text string) (err error) {
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		m.time = time.Now().Add(-ago)
		return nil
	}
	if ago, err := module.ParseDuration(text); err == nil && strings.HasSuffix(text, "d") { // as keep is written
		m.time = time.Now().Add(-ago)
		return nil
	}
	if strings.Contains(text, ":") && !strings.Contains(text, "-") { // of today
		text = time.Now().Format(time.DateOnly) + " " + text
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if m.time, err = time.ParseInLocation(layout, text, time.Local); err == nil {
			return nil
		}
	}
	return errors.New("want how long ago, like 2h, or a time like 2026-01-31T12:00:00Z, or 12:00 for today")
}

func newDeadLetters(p *program) *cobra.Command {
	var admin sessionFlags
	var filter deadLetterFlags
	var oldest bool
	var limit int
	cmd := &cobra.Command{
		Use:   "dead-letters",
		Short: "List dead letters with their reasons",
		Long: `List the messages in the dead-letter topic with their reasons, and whether they were replayed or dropped.

The newest of each partition come first.`,
		Example: `  statefun-kafka dead-letters --from 2h
  statefun-kafka dead-letters --function shop/cart --oldest --output json`,
		Args: noArguments,
	}
	filter.add(cmd, p, &admin)
	cmd.Flags().BoolVar(&oldest, "oldest", false, "the oldest of each partition first")
	cmd.Flags().IntVar(&limit, "limit", 100, "most messages to list; 0: all of them")
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.DeadLetters(ctx, filter.filter(), oldest, limit)
		if err != nil {
			return err
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printDeadLetters(answer) })
	})
}

// messageCells is how much of a message the list shows, which tells whether to replay it. JSON has all of it.
const messageCells = 40

func messageText(l *control.DeadLetter) string {
	if l.Decoded != nil && l.Decoded.Value != "" {
		return cut(oneLine(l.Decoded.Value), messageCells) + " (schema " + oneLine(l.Decoded.ValueSchema) + ")"
	}
	if l.Value.Bytes == nil && l.Value.Size > 0 {
		return fmt.Sprintf("(%d bytes)", l.Value.Size) // which may not be shown
	}
	return cut(valueText(&l.Value), messageCells)
}

func (s *session) printDeadLetters(answer *client.DeadLetters) error {
	if len(answer.DeadLetters) == 0 {
		fmt.Fprintln(s.out, "no dead letter")
		return nil
	}
	t := newTable("LETTER", "GIVEN UP", "FOR", "REASON", "ATTEMPTS", "SINCE THEN", "MESSAGE", "WHY")
	for i := range answer.DeadLetters {
		l := &answer.DeadLetters[i]
		to, attempts, since, why := wording.ShellWord(l.ShownKey()), "", "", cause(l.Detail)
		switch {
		case l.Function != "":
			to = wording.AddressWord(l.Function + "/" + l.Key)
		case l.Egress != "":
			to = "egress " + wording.ShellWord(l.Egress)
		}
		if l.Failures != nil {
			attempts = strconv.Itoa(l.Failures.Attempts)
			if l.Failures.LastError != "" && l.Failures.LastError != l.Detail {
				why += "; the last attempt: " + cause(l.Failures.LastError)
			}
		}
		if l.Treated != nil {
			since = map[control.Action]string{control.ActionReplayLetter: "replayed", control.ActionDropLetter: "dropped"}[l.Treated.Action]
			if l.Treated.By != "" {
				since += " by " + oneLine(l.Treated.By)
			}
		}
		t.add(l.String(), age(time.Since(l.Time))+" ago", to, oneLine(l.Reason), attempts, since, messageText(l), why)
	}
	if err := t.print(s.out); err != nil {
		return err
	}
	for i := range answer.DeadLetters {
		if d := answer.DeadLetters[i].Decoded; d != nil && d.Unavailable != "" {
			fmt.Fprintf(s.out, "\nSome are shown as bytes: %s\n", prose(d.Unavailable))
			break
		}
	}
	if answer.More {
		fmt.Fprintf(s.out, "\nThere are more: --limit 0 lists all, --function and --from select.\n")
	}
	return nil
}
