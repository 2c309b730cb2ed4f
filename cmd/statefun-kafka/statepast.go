package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

func newStateRevert(p *program) *cobra.Command {
	var admin sessionFlags
	var change changeFlags
	var to moment
	cmd := &cobra.Command{
		Use:   "revert NAMESPACE/NAME/ID --to TIME",
		Short: "Bring back the state that an address had at an earlier time",
		Long: `Give an address all states that it had at an earlier time, in one transaction. They come from the recorded calls.

Messages and records that the address has sent since are neither taken back nor sent again. The revert is recorded too, and prints the
time that undoes it.`,
		Example: `  statefun-kafka state revert shop/cart/ada --to 10:01 --dry-run
  statefun-kafka state revert shop/cart/ada --to 2026-01-31T12:00:00Z --yes`,
		Args:              oneAddress,
		ValidArgsFunction: admin.completeAddress(p),
	}
	change.add(cmd.Flags())
	cmd.Flags().Var(&to, "to", "the time whose state to bring back: 2h ago is 2h, or a time like 10:01 or 2026-01-31T12:00:00Z")
	return admin.addressCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address, args []string) error {
		if to.given() == nil {
			return usagef("--to is missing: give the time whose state to bring back; %s lists the calls", s.next("calls", args[0]))
		}
		if err := s.allowed(&change); err != nil {
			return err
		}
		var what string
		var err error
		if change.dryRun && !s.asJSON || !change.dryRun && !change.yes {
			if what, err = s.describeRevert(ctx, at, to.time); err != nil {
				return tooOld(err)
			}
		}
		if change.dryRun && !s.asJSON {
			fmt.Fprintln(s.out, what)
		}
		return tooOld(s.changeOne(ctx, &change, what, client.Revert(at, to.time)))
	})
}

// describeRevert shows the states that are not as they were, or of which that cannot be seen.
func (s *session) describeRevert(ctx context.Context, at protocol.Address, to time.Time) (string, error) {
	then, err := s.api.StateAt(ctx, at, to)
	if err != nil {
		return "", err
	}
	now, err := s.api.State(ctx, at)
	if err != nil {
		return "", err
	}
	past, today := map[string]control.PastState{}, map[string]*control.StateValue{}
	for i, v := range now.State {
		past[v.Name], today[v.Name] = control.PastState{}, &now.State[i]
	}
	for _, v := range then.Past {
		past[v.Name] = v
	}
	what := fmt.Sprintf("revert the state of %s to %s", wording.AddressWord(at.String()), localTime(to))
	for _, name := range slices.Sorted(maps.Keys(past)) {
		was, is := past[name], today[name]
		if was.Doubt == "" && was.Value != nil && is != nil && is.ETag != "" && seenEqual(was.Value, &is.Value) {
			continue
		}
		what += fmt.Sprintf("\n%s\n  now: %s\n  new: %s", wording.ShellWord(name), stateText(is), pastText(&was, typedText))
		if was.Doubt != "" {
			what += "\n  but: " + prose(was.Doubt)
		}
	}
	return what, nil
}

// seenEqual is false for values that an answer had no room for.
func seenEqual(a, b *control.Value) bool {
	return a.Type == b.Type && len(a.Bytes) == a.Size && a.Size == b.Size && bytes.Equal(a.Bytes, b.Bytes)
}

func pastText(v *control.PastState, text func(*control.Value) string) string {
	switch {
	case v.Basis == control.BasisUnknown:
		return "(unknown)"
	case v.Value == nil:
		return stateText(nil)
	}
	return text(v.Value)
}

// printStateAt prints the state of an address at a time, or one value of it if names has one.
func (s *session) printStateAt(ctx context.Context, a protocol.Address, at time.Time, names []string) error {
	answer, err := s.api.StateAt(ctx, a, at)
	switch {
	case err != nil:
		return tooOld(err)
	case len(names) == 0:
		return s.print(answer, func() error { return s.printPast(answer) })
	}
	i := slices.IndexFunc(answer.Past, func(v control.PastState) bool { return v.Name == names[0] })
	what := fmt.Sprintf("state %s of %s at %s", wording.ShellWord(names[0]), wording.AddressWord(a.String()), localTime(at))
	switch {
	case i < 0:
		return &failure{Title: "Not Found", ExitCode: exitNotFound, Detail: "there was no " + what}
	case answer.Past[i].Doubt != "": // a script would take the value for a fact
		return &failure{Title: "Not known", ExitCode: exitConflict, Detail: what + " is not certain: " + prose(answer.Past[i].Doubt)}
	}
	return s.printValue(answer.Past[i], names[0], answer.Past[i].Value)
}

func (s *session) printPast(answer *adminapi.StateList) error {
	if len(answer.Past) == 0 {
		fmt.Fprintln(s.out, "no state")
		return nil
	}
	t, doubts := newTable("STATE", "TYPE", "AS OF", "VALUE"), ""
	for _, v := range answer.Past {
		typename, seen := "", ""
		if v.Value != nil {
			typename = oneLine(v.Value.Type)
		}
		switch {
		case v.Basis == control.BasisToday:
			seen = "now"
		case v.Seen != nil && v.Basis == control.BasisLastCall:
			seen = "after " + localTime(*v.Seen)
		case v.Seen != nil:
			seen = "before " + localTime(*v.Seen)
		}
		t.add(wording.ShellWord(v.Name), typename, seen, pastText(&v, valueText))
		if v.Doubt != "" {
			doubts += fmt.Sprintf("%s is not certain: %s\n", wording.ShellWord(v.Name), prose(v.Doubt))
		}
	}
	if err := t.print(s.out); err != nil {
		return err
	}
	fmt.Fprint(s.out, doubts)
	return nil
}

// tooOld explains the answers of a worker that knows nothing of recorded calls. It may be the owner of an address, behind the one that was asked.
func tooOld(err error) error {
	var e *client.Error
	if errors.As(err, &e) && (e.IsNoPath() && strings.Contains(e.Detail, "openapi.json lists all paths") || strings.HasPrefix(e.Detail, "query.at: unknown")) {
		return &failure{Title: "Older version", ExitCode: exitNotFound,
			Detail: "a worker runs an older version, which has no recorded calls; nothing was changed: upgrade all workers"}
	}
	return err
}
