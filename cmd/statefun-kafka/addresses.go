package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

func newAddresses(p *program) *cobra.Command {
	var admin sessionFlags
	var filter filterFlags
	var limit int
	cmd := &cobra.Command{
		Use:   "addresses",
		Short: "List the addresses of a running application, with their errors",
		Long: `List the addresses that have state, waiting messages or a failure.

An address is a function and an id: NAMESPACE/NAME/ID. You can copy it into the next command.`,
		Example: `  statefun-kafka addresses --status failing
  statefun-kafka addresses --function shop/cart --prefix user- --limit 20
  statefun-kafka addresses --status paused --output json`,
		Args: noArguments,
	}
	filter.add(cmd, p, &admin)
	cmd.Flags().IntVar(&limit, "limit", 100, "most addresses to list; 0: all of them")
	return admin.command(p, cmd, func(ctx context.Context, s *session, _ []string) error {
		answer, err := s.api.Addresses(ctx, filter.filter(), limit)
		if err != nil {
			return err
		}
		if !answer.More { // the store has short ids first
			slices.SortFunc(answer.Addresses, func(a, b control.Address) int {
				return cmp.Or(cmp.Compare(a.Function, b.Function), cmp.Compare(a.ID, b.ID))
			})
		}
		return s.printPartial(answer, answer.Missing, func() error { return s.printAddresses(answer, filter.status) })
	})
}

func (s *session) printAddresses(answer *client.Addresses, status string) error {
	if len(answer.Addresses) == 0 {
		fmt.Fprintln(s.out, "no such address")
		if status == string(control.StatusPaused) {
			fmt.Fprintf(s.out, "whether a whole function is paused: %s\n", s.next("functions"))
		}
		return nil
	}
	t := newTable("ADDRESS", "STATUS", "WAITING", "FAILS FOR", "ATTEMPTS", "NEXT TRY", "LAST FAILURE")
	for i := range answer.Addresses {
		a := &answer.Addresses[i]
		row := []string{wording.AddressWord(a.Address().String()), string(a.Status), number(a.WaitingInputs), "", "", in(a.NextTry), ""}
		if f := a.Failure; f != nil {
			row[3], row[4], row[6] = age(time.Since(f.First)), strconv.Itoa(f.Attempts), cause(f.Error)
		}
		t.add(row...)
	}
	if err := t.print(s.out); err != nil {
		return err
	}
	if answer.More {
		fmt.Fprintf(s.out, "\nThere are more: --limit 0 lists all, --function and --prefix select.\n")
	}
	return nil
}

// number leaves a cell without a number empty, so that those with one are seen.
func number[T int | int64](n T) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(int64(n), 10)
}

// in is how long it is until a time.
func in(t *time.Time) string {
	switch {
	case t == nil:
		return ""
	case time.Until(*t) <= 0:
		return "now"
	}
	return "in " + age(time.Until(*t)+time.Second-1)
}

// since is how long ago a time was.
func since(t *time.Time) string {
	if t == nil {
		return ""
	}
	return age(time.Since(*t))
}
