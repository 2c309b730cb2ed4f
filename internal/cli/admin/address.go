package admin

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// addressDetails is the JSON document of the command address.
type addressDetails struct {
	control.Address
	State      []control.StateValue `json:"state"`
	Inputs     []control.Input      `json:"inputs"`
	MoreInputs bool                 `json:"moreInputs"`
	Timers     []control.Timer      `json:"timers"`
	MoreTimers bool                 `json:"moreTimers"`
	Requests   *client.Requests     `json:"httpRequests"` // nil if the requests are unknown
}

// NewAddress returns the command address.
func NewAddress(p *cli.Program) *cobra.Command {
	var admin sessionFlags
	var limit int
	cmd := &cobra.Command{
		Use:   "address NAMESPACE/NAME/ID",
		Short: "Show one address: its last error, state and messages",
		Long: `Show one address of a running application: its last error, its state, its waiting and delayed messages, and its open HTTP requests.

Everything after the second slash is the id, further slashes included. An id that a shell could change, such as one with a zero byte, is
percent-encoded, with the slashes before it as %2F: shop%2Fcart%2F%00ada. All commands print and accept this form.`,
		Example: `  statefun-kafka address shop/cart/ada
  statefun-kafka address 'shop/cart/Ada Lovelace' --output json`,
		Args:              oneAddress,
		ValidArgsFunction: admin.completeAddress(p),
	}
	cmd.Flags().IntVar(&limit, "limit", 10, "most messages, delayed messages and HTTP requests to show, up to 1000")
	return admin.addressCommand(p, cmd, func(ctx context.Context, s *session, at protocol.Address, _ []string) error {
		answer, err := s.describe(ctx, at, limit)
		if err != nil {
			return err
		}
		return s.print(answer, func() error { return s.printAddress(at, answer) })
	})
}

// parseAddress parses NAMESPACE/NAME/ID, also in the percent-encoded form of wording.Address. Everything after the second slash is the id, which may
// be empty.
func parseAddress(text string) (protocol.Address, error) {
	parts := strings.SplitN(wording.ParseAddress(text), "/", 3)
	if len(parts) < 3 || parts[1] == "" {
		return protocol.Address{}, cli.Usagef("%s is no address: want NAMESPACE/NAME/ID, like shop/cart/ada", wording.ShellWord(text))
	}
	return protocol.Address{Type: protocol.TypeName{Namespace: parts[0], Name: parts[1]}, ID: parts[2]}, nil
}

func parseAddresses(args []string) ([]protocol.Address, error) {
	var list []protocol.Address
	for _, arg := range args {
		a, err := parseAddress(arg)
		if err != nil && strings.Count(arg, "/") == 1 {
			err = fmt.Errorf("%w; all of a function: --function %s", err, wording.ShellWord(arg))
		}
		if err != nil {
			return nil, err
		}
		list = append(list, a)
	}
	return list, nil
}

// oneAddress checks the arguments of a command that takes one address.
func oneAddress(cmd *cobra.Command, args []string) error {
	return cli.ExactArgs(cmd, args, "NAMESPACE/NAME/ID")
}

func (s *session) describe(ctx context.Context, at protocol.Address, limit int) (*addressDetails, error) {
	address, err := s.api.Address(ctx, at)
	if err != nil {
		return nil, err
	}
	state, err := s.api.State(ctx, at)
	if err != nil {
		return nil, err
	}
	messages, err := s.api.Messages(ctx, at, limit)
	if err != nil {
		return nil, err
	}
	delayed, err := s.api.DelayedMessages(ctx, at, limit)
	if err != nil {
		return nil, err
	}
	return &addressDetails{
		Address: *address, State: state.State,
		Inputs: messages.Inputs, MoreInputs: messages.More,
		Timers: delayed.Timers, MoreTimers: delayed.More,
		Requests: s.requestsOf(ctx, at, limit),
	}, nil
}

// requestsTimeout limits the wait for the requests of an address. All workers are asked for them, and a frozen worker must not delay the rest of the
// output.
const requestsTimeout = 2 * time.Second

func (s *session) requestsOf(ctx context.Context, at protocol.Address, limit int) *client.Requests {
	ctx, cancel := context.WithTimeout(ctx, requestsTimeout)
	defer cancel()
	list, err := s.api.Requests(ctx, client.RequestFilter{Address: at.String()}, limit)
	if err != nil {
		s.Log.Warn("the open HTTP requests of the address are not known", "error", err)
	}
	return list
}

func (s *session) printAddress(at protocol.Address, a *addressDetails) error {
	word := wording.AddressWord(at.String())
	calling := a.CallBegan != nil && (a.NextTry == nil || a.NextTry.Before(time.Now())) // a call may wait for its next attempt
	fmt.Fprintf(s.Out, "%s: %s, partition %d\n", word, a.Status, a.Partition)
	if f := a.Failure; f != nil {
		fmt.Fprintf(s.Out, "\nfailing since %s (%s), %s: %s\n",
			f.First.Local().Format(time.DateTime), cli.Age(time.Since(f.First)), cli.Count(f.Attempts, "attempt"), cli.Flatten(f.Error))
		if a.NextTry != nil && !calling {
			fmt.Fprintf(s.Out, "next attempt: %s\n", until(a.NextTry))
		}
	}
	if calling {
		fmt.Fprintf(s.Out, "\na call has been running for %s\n", since(a.CallBegan))
	}
	fmt.Fprintf(s.Out, "\nstate: %s\n", orNone(len(a.State)))
	if err := s.printState(a.State); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "\nwaiting messages: %s\n", orNone(a.WaitingInputs))
	if err := s.printInputs(a.Inputs); err != nil {
		return err
	}
	if a.HeldMessages > 0 {
		held := strconv.Itoa(a.HeldMessages)
		if a.HeldMessages >= control.MostHeldCounted {
			held += " or more"
		}
		fmt.Fprintf(s.Out, "\nheld messages: %s; %s shows what they wait for\n", held, s.nextCommand("status"))
	}
	more := ""
	if a.MoreTimers {
		more = " and more"
	}
	fmt.Fprintf(s.Out, "\ndelayed messages: %s%s\n", orNone(len(a.Timers)), more)
	if err := s.printTimers(a.Timers); err != nil {
		return err
	}
	if a.Requests != nil && len(a.Requests.Requests) > 0 {
		fmt.Fprint(s.Out, "\nopen HTTP requests:\n")
		if err := s.printRequests(a.Requests); err != nil {
			return err
		}
	}
	s.adviseAddress(at, &a.Address)
	return nil
}

func orNone(n int) string { return cmp.Or(cli.BlankIfZero(n), "none") }

// adviseAddress prints the commands that help with a failing or paused address.
func (s *session) adviseAddress(at protocol.Address, a *control.Address) {
	switch a.Status {
	case control.StatusFailing:
		fmt.Fprintf(s.Out, "\nWhen the cause is gone:          %s\nTo skip its first message:       %s\n",
			s.nextCommand("retry", wording.Address(at.String())), s.nextCommand("skip", wording.Address(at.String())))
	case control.StatusPaused:
		fmt.Fprintf(s.Out, "\nTo end the pause:                   %s\nIf the whole function is paused:    %s\n",
			s.nextCommand("resume", wording.Address(at.String())), s.nextCommand("resume", "--function", a.Function))
	}
}

func (s *session) printInputs(list []control.Input) error {
	if len(list) == 0 {
		return nil
	}
	t := cli.NewTable("#", "ARRIVED", "FROM", "TYPE", "", "VALUE")
	for i := range list {
		m := &list[i]
		from := wording.AddressWord(m.From)
		switch {
		case m.Origin != nil:
			from = fmt.Sprintf("%s/%d@%d", m.Origin.Topic, m.Origin.Partition, m.Origin.Offset)
		case m.From == "":
			from = ""
		}
		call := ""
		if m.InCall {
			call = "in the call"
		}
		t.Add(strconv.Itoa(m.Sequence), since(&m.Arrived)+" ago", from, cli.QuoteUnprintable(m.Value.Type), call, valueText(&m.Value))
	}
	return t.Print(s.Out)
}
