package admin

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

func newStateRevert(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var change changeFlags
	var to cli.TimeFlag
	var states []string
	cmd := &cobra.Command{
		Use:   "revert NAMESPACE/NAME/ID --to TIME",
		Short: "Bring back the state that an address had at an earlier time",
		Long: `Give an address all states that it had at an earlier time, in one transaction. They come from the recorded calls.
With --state only the named states come back, and the others stay as they are. A map cannot come back, so an address with a
map needs --state.

Messages and records that the address has sent since are neither taken back nor sent again. The revert is recorded too, and prints the
time that undoes it.`,
		Example: `  statefun-kafka state revert shop/cart/ada --to 10:01 --dry-run
  statefun-kafka state revert shop/cart/ada --to 10:01 --state items --state total
  statefun-kafka state revert shop/cart/ada --to 2026-01-31T12:00:00Z --yes`,
		Args:              oneAddress,
		ValidArgsFunction: admin.completeAddress(p),
	}
	change.add(cmd.Flags())
	cmd.Flags().Var(&to, "to", "the time whose state to bring back: 2h ago is 2h, or a time like 10:01 or 2026-01-31T12:00:00Z")
	cmd.Flags().StringArrayVar(&states, "state", nil, "bring only the state with this `NAME` back; may be repeated")
	return admin.addressCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address, args []string) error {
		if to.OrNil() == nil {
			return cli.Usagef("--to is missing: give the time whose state to bring back; %s lists the calls", s.nextCommand("calls", args[0]))
		}
		if slices.Contains(states, "") {
			return cli.Usagef("--state is empty: name a state, or leave the flag out to bring all states back")
		}
		if err := s.checkCanConfirm(&change); err != nil {
			return err
		}
		if change.asks() {
			if err := s.confirmRevert(ctx, &change, at, to.Time, states); err != nil {
				return err
			}
			change.yes = true
		}
		if change.dryRun && !s.asJSON {
			what, err := s.describeRevert(ctx, at, to.Time, states)
			if err != nil {
				return err
			}
			fmt.Fprintln(s.Out, what)
		}
		return s.changeOne(ctx, &change, "", client.Revert(at, to.Time, states...))
	})
}

// confirmRevert asks the user, and fails if a state that the revert would overwrite has changed since it was shown.
func (s *session) confirmRevert(ctx context.Context, c *changeFlags, at protocol.Address, to time.Time, names []string) error {
	shown, err := s.stateTags(ctx, at, names)
	if err != nil {
		return err
	}
	what, err := s.describeRevert(ctx, at, to, names)
	if err != nil {
		return err
	}
	if err := s.confirm(ctx, c, what, s.dryRunOf(ctx, client.Revert(at, to, names...))); err != nil {
		return err
	}
	now, err := s.stateTags(ctx, at, names)
	if err == nil && !maps.Equal(now, shown) {
		return &cli.Failure{Title: "Conflict", ExitCode: cli.ExitConflict,
			Detail: "nothing was changed, because the state has changed since it was shown: pause the address, and repeat the command"}
	}
	return err
}

// stateTags returns the ETags of the named states, or without names those of all states.
func (s *session) stateTags(ctx context.Context, at protocol.Address, names []string) (map[string]string, error) {
	now, err := s.api.State(ctx, at)
	if err != nil {
		return nil, err
	}
	tags := map[string]string{}
	for _, v := range now.State {
		if len(names) == 0 || slices.Contains(names, v.Name) {
			tags[v.Name] = v.ETag
		}
	}
	return tags, nil
}

// describeRevert lists the states that a revert changes, and the states of which this cannot be known. Without names, the revert has all states.
func (s *session) describeRevert(ctx context.Context, at protocol.Address, to time.Time, names []string) (string, error) {
	then, err := s.api.StateAt(ctx, at, to)
	if err != nil {
		return "", err
	}
	now, err := s.api.State(ctx, at)
	if err != nil {
		return "", err
	}
	now.State = control.WithoutExpired(now.State)
	past, today := map[string]control.PastState{}, map[string]*control.StateValue{}
	for i, v := range now.State {
		past[v.Name], today[v.Name] = control.PastState{}, &now.State[i]
	}
	for _, v := range then.Past {
		past[v.Name] = v
	}
	what := fmt.Sprintf("revert the state of %s to %s", wording.AddressWord(at.String()), cli.LocalTime(to))
	if len(names) > 0 {
		names = control.WithPages(names, then.Past, now.State)
		what += ", only " + cli.Flatten(strings.Join(names, ", "))
		maps.DeleteFunc(past, func(name string, _ control.PastState) bool { return !slices.Contains(names, name) })
	}
	for _, name := range slices.Sorted(maps.Keys(past)) {
		was, is := past[name], today[name]
		if was.Doubt == "" && was.Value != nil && is != nil && is.ETag != "" && knownEqual(was.Value, &is.Value) {
			continue
		}
		what += fmt.Sprintf("\n%s\n  now: %s\n  new: %s", wording.ShellWord(name), stateText(is), pastText(&was, typedText))
		if was.Doubt != "" {
			what += "\n  but: " + cli.Flatten(was.Doubt)
		}
		if was.Value != nil && was.Value.Type == workflow.JournalType || is != nil && is.Value.Type == workflow.JournalType {
			what += "\n  but: " + workflow.RevertWarning
		}
	}
	return what, nil
}

// knownEqual reports whether two values are equal. It is false if the API has left out their bytes for lack of room.
func knownEqual(a, b *control.Value) bool {
	return a.Type == b.Type && len(a.Bytes) == a.Size && a.Size == b.Size && bytes.Equal(a.Bytes, b.Bytes)
}

func pastText(v *control.PastState, text func(*control.Value) string) string {
	switch {
	case v.Map:
		return "(a map)"
	case v.Basis == control.BasisUnknown:
		return "(unknown)"
	case v.Value == nil:
		return stateText(nil)
	}
	return text(v.Value)
}

// doubtText ends a sentence about a state that has a doubt.
func doubtText(v *control.PastState) string {
	if v.Map {
		return "is left out: " + cli.Flatten(v.Doubt)
	}
	return "is not certain: " + cli.Flatten(v.Doubt)
}

// printStateAt prints all states of an address at a time, or only the state names[0] if names is not empty.
func (s *session) printStateAt(ctx context.Context, a protocol.Address, at time.Time, names []string) error {
	answer, err := s.api.StateAt(ctx, a, at)
	switch {
	case err != nil:
		return err
	case len(names) == 0:
		return s.print(answer, func() error { return s.printPast(answer) })
	}
	i := slices.IndexFunc(answer.Past, func(v control.PastState) bool { return v.Name == names[0] })
	what := fmt.Sprintf("state %s of %s at %s", wording.ShellWord(names[0]), wording.AddressWord(a.String()), cli.LocalTime(at))
	switch {
	case i < 0:
		return &cli.Failure{Title: "Not Found", ExitCode: cli.ExitNotFound, Detail: "there was no " + what}
	case answer.Past[i].Doubt != "": // a script would treat an uncertain value as a fact
		return &cli.Failure{Title: "Not known", ExitCode: cli.ExitConflict, Detail: what + " " + doubtText(&answer.Past[i])}
	}
	return s.printValue(answer.Past[i], names[0], answer.Past[i].Value)
}

func (s *session) printPast(answer *adminapi.StateList) error {
	if len(answer.Past) == 0 {
		fmt.Fprintln(s.Out, "no state")
		return nil
	}
	t, doubts := cli.NewTable("STATE", "TYPE", "AS OF", "VALUE"), ""
	for _, v := range answer.Past {
		typename, seen := "", ""
		if v.Value != nil {
			typename = cli.QuoteUnprintable(v.Value.Type)
		}
		switch {
		case v.Basis == control.BasisToday:
			seen = "now"
		case v.Seen != nil && v.Basis == control.BasisLastCall:
			seen = "after " + cli.LocalTime(*v.Seen)
		case v.Seen != nil:
			seen = "before " + cli.LocalTime(*v.Seen)
		}
		t.Add(wording.ShellWord(v.Name), typename, seen, pastText(&v, valueText))
		if v.Doubt != "" {
			doubts += fmt.Sprintf("%s %s\n", wording.ShellWord(v.Name), doubtText(&v))
		}
	}
	if err := t.Print(s.Out); err != nil {
		return err
	}
	fmt.Fprint(s.Out, doubts)
	return nil
}
