package admin

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// NewState returns the command state. The subcommands export and import work on topics, and are passed in from package transfer.
func NewState(p *cli.Program, exportStates, importStates *cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "state",
		Short: "Read and change the state of an address, export and import all states",
		Long: `Read, write and delete the state of one address of a running application, or export the states of all addresses to a file and
import them.

A change waits for a running call of the address, and is committed to Kafka when the command ends. Set and delete are rejected if the value
has changed after it was shown.`,
		Example: `  statefun-kafka state get shop/cart/ada
  statefun-kafka state set shop/cart/ada total 12
  statefun-kafka state delete shop/cart/ada total
  statefun-kafka state revert shop/cart/ada --to 10:01
  statefun-kafka state export --module module.yaml states.jsonl
  statefun-kafka state import --module module.yaml states.jsonl`,
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true}, // the flags belong to a misspelt subcommand
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usagef("say what to do: state get, state set, state delete, state forget, state revert, state export or state import")
			}
			return cli.Usagef("unknown command %q: want state get, state set, state delete, state forget, state revert, state export or state import", args[0])
		},
	}
	cli.PrintsFailuresAsJSON(cmd, cli.ByFlagOrVariable)
	cmd.InitDefaultHelpFlag()
	cmd.AddCommand(newStateGet(p), newStateSet(p), newStateDelete(p), newStateForget(p), newStateRevert(p), exportStates, importStates)
	return cmd
}

func newStateGet(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var past cli.TimeFlag
	var page client.EntryFilter
	cmd := &cobra.Command{
		Use:   "get NAMESPACE/NAME/ID [STATE]",
		Short: "Print the state of an address, or one value of it",
		Long: `Print the state of an address as a table, or one value of it alone. Of a map it prints a page of entries, or with --key one value.

The official simple types are printed as text, and so is every other value that is text. Other bytes are shown as base64:…, a form that state set accepts too.`,
		Example: `  statefun-kafka state get shop/cart/ada
  statefun-kafka state get shop/cart/ada total
  statefun-kafka state get shop/merchant/acme orders --key o-17
  statefun-kafka state get shop/cart/ada --at 10:01`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				return nil
			}
			return oneAddress(cmd, args)
		},
		ValidArgsFunction: admin.completeState(p),
	}
	cmd.Flags().Var(&past, "at", "the state at this time, from the recorded calls: 2h ago is 2h, or a time like 10:01 or 2026-01-31T12:00:00Z")
	key := addKeyFlag(cmd.Flags())
	addPageFlags(cmd.Flags(), &page)
	return admin.addressCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address, args []string) error {
		paged := page.From != "" || page.Cursor != ""
		switch {
		case key.Changed && paged:
			return cli.Usagef("--key names one entry: leave out --from and --cursor")
		case (key.Changed || paged) && len(args) == 1:
			return cli.Usagef("--key, --from and --cursor need the name of a map after the address")
		case (key.Changed || paged) && cmd.Flags().Changed("at"):
			return cli.Usagef("the entries of a map are known only as they are now: leave out --at")
		case cmd.Flags().Changed("at"):
			return s.printStateAt(ctx, at, past.Time, args[1:])
		case key.Changed:
			return s.printEntry(ctx, entryName{at, args[1], key.Value.String()})
		case len(args) == 2:
			return s.printNamedState(ctx, at, args[1], page)
		}
		answer, err := s.api.State(ctx, at)
		if err != nil {
			return err
		}
		return s.print(answer, func() error {
			if len(answer.State) == 0 {
				fmt.Fprintln(s.Out, "no state")
			}
			return s.printState(answer.State)
		})
	})
}

// printValue prints the value of one state alone, or with --output json the document.
func (s *session) printValue(document any, name string, v *control.Value) error {
	if v.Bytes == nil && v.Size > 0 {
		return &cli.Failure{Title: "Not shown", ExitCode: cli.ExitForbidden,
			Detail: fmt.Sprintf("the %d bytes of %s are not shown: %s", v.Size, wording.ShellWord(name), hiddenReasons)}
	}
	return s.print(document, func() error {
		fmt.Fprintln(s.Out, s.plainValue(v))
		return nil
	})
}

// plainValue formats a value for other programs to read. On a terminal it quotes control characters.
func (s *session) plainValue(v *control.Value) string {
	text, err := textOf(v)
	if err != nil {
		return "base64:" + base64.StdEncoding.EncodeToString(v.Bytes)
	}
	if cli.TerminalColumns(s.Out) > 0 && !wording.Printable(strings.NewReplacer("\n", "", "\t", "").Replace(text)) {
		return cli.QuoteUnprintable(text)
	}
	return text
}

func newStateSet(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var change changeFlags
	var typename, file string
	cmd := &cobra.Command{
		Use:   "set NAMESPACE/NAME/ID STATE [VALUE]",
		Short: "Write one value of the state of an address",
		Long: `Write one value of the state of an address. The value keeps its type unless --type names another one.
A map is written entry by entry, with --key. If the worker does not know the map yet, --type is that of the map.

For simple types, give text such as 12 or true. For protobuf messages, give JSON if the worker knows them (run --admin-descriptors).
For all other types, the text is the value's bytes; write other bytes as base64:…, or read them from a file.`,
		Example: `  statefun-kafka state set shop/cart/ada total 12
  statefun-kafka state set shop/cart/ada total 12 --type io.statefun.types/int    # a new value needs a type
  statefun-kafka state set shop/merchant/acme orders 1250 --key o-17
  statefun-kafka state set shop/cart/ada items --file items.json --yes`,
		Args: func(cmd *cobra.Command, args []string) error {
			if file != "" {
				return cli.ExactArgs(cmd, args, "NAMESPACE/NAME/ID", "STATE")
			}
			return cli.ExactArgs(cmd, args, "NAMESPACE/NAME/ID", "STATE", "VALUE")
		},
		ValidArgsFunction: admin.completeState(p),
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return fmt.Errorf("%w; a value that begins with - has to come last, after --", cli.ExplainFlagError(cmd, err))
	})
	change.add(cmd.Flags())
	cmd.Flags().StringVar(&typename, "type", "", "type of the value, like io.statefun.types/int; default: the one it has")
	cmd.Flags().StringVar(&file, "file", "", "read the value's bytes from this file; - is standard input")
	key := addKeyFlag(cmd.Flags())
	return admin.addressCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address, args []string) error {
		if full := "io.statefun.types/" + typename; values.IsWrapped(full) {
			return cli.Usagef("--type %s: the type is called %s", typename, full)
		}
		fill := func(v *control.Value) (err error) {
			if file == "" {
				return setText(v, args[2])
			}
			v.Bytes, err = s.readFile(file)
			return err
		}
		if key.Changed {
			return s.setEntry(ctx, &change, entryName{at, args[1], key.Value.String()}, typename, fill)
		}
		return s.setValue(ctx, &change, at, args[1], typename, fill)
	})
}

// setValue writes a plain state. The type is that of --type, and fill gives a value of a type its content.
func (s *session) setValue(ctx context.Context, c *changeFlags, at protocol.Address, name, typename string, fill func(*control.Value) error) error {
	old, err := s.currentState(ctx, at, name)
	if err != nil {
		return err
	}
	if old != nil && old.IsMap() || mapstate.IsType(typename) {
		return cli.Usagef("a map is written entry by entry: name the entry of %s with --key", wording.ShellWord(name))
	}
	value := control.Value{Type: typename}
	if value.Type == "" && old != nil {
		value.Type = old.Value.Type
	}
	if value.Type == "" {
		return cli.Usagef("%s has no state %s yet: give its type with --type, like io.statefun.types/string",
			wording.AddressWord(at.String()), wording.ShellWord(name))
	}
	if err := fill(&value); err != nil {
		return err
	}
	what := fmt.Sprintf("set state %s of %s\n  now: %s\n  new: %s", wording.ShellWord(name), wording.AddressWord(at.String()), stateText(old), typedText(&value))
	change := client.SetState(at, name, newValue(&value))
	if old == nil && c.asks() {
		change = change.IfAbsent()
	}
	return s.changeState(ctx, c, what, change, old)
}

func newStateDelete(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var change changeFlags
	cmd := &cobra.Command{
		Use:   "delete NAMESPACE/NAME/ID STATE",
		Short: "Delete one value of the state of an address",
		Long: `Delete one value of the state of an address, or with --key one entry of a map.

Without --key, a map is deleted with all its entries, also those that calls have written since you looked.`,
		Example: `  statefun-kafka state delete shop/cart/ada total
  statefun-kafka state delete shop/merchant/acme orders --key o-17`,
		Args: func(cmd *cobra.Command, args []string) error {
			return cli.ExactArgs(cmd, args, "NAMESPACE/NAME/ID", "STATE")
		},
		ValidArgsFunction: admin.completeState(p),
	}
	change.add(cmd.Flags())
	key := addKeyFlag(cmd.Flags())
	return admin.addressCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address, args []string) error {
		if key.Changed {
			return s.deleteEntry(ctx, &change, entryName{at, args[1], key.Value.String()})
		}
		old, err := s.currentState(ctx, at, args[1])
		if err != nil {
			return err
		}
		what := fmt.Sprintf("delete state %s of %s\n  now: %s", wording.ShellWord(args[1]), wording.AddressWord(at.String()), stateText(old))
		if old != nil && old.IsMap() {
			what = fmt.Sprintf("delete map %s of %s with all its entries", wording.ShellWord(args[1]), wording.AddressWord(at.String()))
		}
		return s.changeState(ctx, &change, what, client.DeleteState(at, args[1]), old)
	})
}

// currentState returns one state of an address, or nil if the state does not exist.
func (s *session) currentState(ctx context.Context, at protocol.Address, name string) (*control.StateValue, error) {
	answer, err := s.api.State(ctx, at)
	if err != nil {
		return nil, err
	}
	for i := range answer.State {
		if answer.State[i].Name == name {
			return &answer.State[i], nil
		}
	}
	return nil, nil
}

// changeState makes a change on the condition that the state is still old, which the user was shown.
func (s *session) changeState(ctx context.Context, c *changeFlags, what string, change client.Change, old *control.StateValue) error {
	if old != nil {
		change = change.IfMatch(old.ETag)
	}
	return s.changeOne(ctx, c, what, change)
}

func (s *session) readFile(name string) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(s.In)
	}
	b, err := os.ReadFile(name)
	if err != nil {
		return nil, cli.Usagef("--file: %w", err)
	}
	return b, nil
}

// setText is the reverse of plainValue. Text of another type than the simple ones is left for the worker to encode, because only the worker may know
// the type.
func setText(v *control.Value, text string) (err error) {
	if values.IsWrapped(v.Type) {
		if v.Bytes, err = values.Encode(v.Type, text); err != nil {
			return cli.AsUsage(err)
		}
		return nil
	}
	encoded, is := strings.CutPrefix(text, "base64:")
	if !is {
		v.Text = text
		return nil
	}
	if v.Bytes, err = base64.StdEncoding.DecodeString(encoded); err != nil {
		return cli.Usagef("%s is not valid base64; to write the text itself, use --file", cli.QuoteUnprintable(text))
	}
	return nil
}

// textOf returns the worker's text of a value, or else decodes the value here.
func textOf(v *control.Value) (string, error) {
	if v.Text != "" {
		return v.Text, nil
	}
	return values.Decode(v.Type, v.Bytes)
}

// newValue converts a value to the form that the API accepts. A value without bytes has to be sent as text.
func newValue(v *control.Value) adminapi.NewValue {
	if len(v.Bytes) > 0 {
		return adminapi.NewValue{Type: v.Type, Bytes: v.Bytes}
	}
	text := v.Text
	if text == "" {
		text, _ = values.Decode(v.Type, nil) // every type has an empty value
	}
	return adminapi.NewValue{Type: v.Type, Text: &text}
}

func stateText(v *control.StateValue) string {
	if v == nil {
		return "(does not exist)"
	}
	return typedText(&v.Value)
}

func typedText(v *control.Value) string {
	return valueText(v) + "  (" + cli.QuoteUnprintable(v.Type) + ")"
}

const hiddenReasons = "masked, too large, or the token may not read values"

// valueText formats a value on one line.
func valueText(v *control.Value) string {
	if v.Bytes == nil && v.Size > 0 {
		return fmt.Sprintf("(%d bytes, not shown: %s)", v.Size, hiddenReasons)
	}
	text, err := textOf(v)
	switch {
	case err != nil:
		return fmt.Sprintf("0x%s (%s)", hex.EncodeToString(v.Bytes), cli.Flatten(err.Error()))
	case text == "":
		return `""`
	}
	return cli.QuoteUnprintable(text)
}

// expiryText is a cell of the column EXPIRES.
func expiryText(expires *time.Time, expired bool) string {
	if expired {
		return "expired, kept for a waiting message"
	}
	return until(expires)
}

// noteExpired goes to standard error, because programs read a single value from standard output.
func (s *session) noteExpired(expired bool) {
	if expired {
		fmt.Fprintln(s.Err, "This value has expired, but a waiting message still gets it.")
	}
}

func (s *session) printState(list []control.StateValue) error {
	if len(list) == 0 {
		return nil
	}
	t := cli.NewTable("STATE", "TYPE", "EXPIRES", "VALUE")
	for i := range list {
		text := valueText(&list[i].Value)
		if list[i].IsMap() {
			text = "(a map: state get with its name lists the entries)"
		}
		t.Add(wording.ShellWord(list[i].Name), cli.QuoteUnprintable(list[i].Value.Type), expiryText(list[i].Expires, list[i].Expired), text)
	}
	return t.Print(s.Out)
}
