package admin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// changeFlags are the flags of every command that changes a running application.
type changeFlags struct {
	yes, dryRun, abandon bool
	mayWait              bool // the change may wait for a call of the address
}

func (c *changeFlags) addWithoutAbandon(flags *pflag.FlagSet) {
	flags.BoolVarP(&c.yes, "yes", "y", false, "do not ask; required without a terminal")
	flags.BoolVar(&c.dryRun, "dry-run", false, "check and show the change, but do not make it")
}

// add defines the flags with --abandon, for a change that may have to wait for a call.
func (c *changeFlags) add(flags *pflag.FlagSet) {
	c.addWithoutAbandon(flags)
	c.mayWait = true
	flags.BoolVar(&c.abandon, "abandon", false, "cancel a running call and repeat it later, instead of waiting for it")
}

// asks reports whether the user is shown the change, and has to confirm it.
func (c *changeFlags) asks() bool { return !c.yes && !c.dryRun }

// waitNoticeDelay is how long a change runs before the user is told that it waits for a call.
const waitNoticeDelay = 2 * time.Second

// changeResult is the JSON document of a single change.
type changeResult struct {
	DryRun bool `json:"dryRun"`
	control.Committed
}

// changeOne makes a single change after the user has confirmed its description what.
func (s *session) changeOne(ctx context.Context, c *changeFlags, what string, change client.Change) error {
	if err := s.confirm(ctx, c, what, s.dryRunOf(ctx, change)); err != nil {
		return err
	}
	notice := time.AfterFunc(waitNoticeDelay, func() {
		if c.mayWait {
			fmt.Fprintln(s.Err, "waiting for a call of the address to end, up to a minute; --abandon gives the call up")
		}
	})
	done, err := s.api.Change(ctx, change, client.How{DryRun: c.dryRun, Abandon: c.abandon})
	notice.Stop()
	if err != nil {
		return err
	}
	return s.print(changeResult{c.dryRun, *done}, func() error {
		fmt.Fprintln(s.Out, c.resultText(done.Done))
		return nil
	})
}

// dryRunOf returns a check for confirm that tries a change without making it.
func (s *session) dryRunOf(ctx context.Context, change client.Change) func() error {
	return func() error {
		_, err := s.api.Change(ctx, change, client.How{DryRun: true})
		return err
	}
}

// resultText formats the API's description of a change that it has made or tried.
func (c *changeFlags) resultText(done string) string {
	if c.dryRun {
		return "nothing was changed; it would have " + cli.Flatten(done)
	}
	return cli.Flatten(done)
}

// confirm asks the user whether to make a change, unless --yes or --dry-run is given. It calls check first, so that the user is not asked about an
// impossible change.
func (s *session) confirm(ctx context.Context, c *changeFlags, what string, check func() error) error {
	if err := s.checkCanConfirm(c); err != nil || c.yes || c.dryRun {
		return err
	}
	if err := check(); err != nil {
		return err
	}
	return s.askYesNo(ctx, what)
}

// checkCanConfirm rejects a change that needs a confirmation if there is no terminal to ask on.
func (s *session) checkCanConfirm(c *changeFlags) error {
	if c.yes || c.dryRun || cli.TerminalColumns(s.In) > 0 {
		return nil
	}
	return cli.Usagef("this changes a running application, and there is no terminal to ask on: give --yes to do it, or --dry-run to see what it would do")
}

// errDeclined ends a command whose user has answered no.
var errDeclined = errors.New("nothing was changed")

// askYesNo shows the description of a change, and returns errDeclined unless the user answers yes.
func (s *session) askYesNo(ctx context.Context, what string) error {
	fmt.Fprintf(s.Err, "%s\nDo it? [y/N] ", what)
	answer := make(chan string, 1)
	go func() { // nobody waits for this goroutine: it ends with the line, or with the process
		line, err := bufio.NewReader(s.In).ReadString('\n')
		if errors.Is(err, io.EOF) {
			fmt.Fprintln(s.Err)
		}
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-answer:
		if line == "y" || line == "yes" {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(s.Err)
	}
	return errDeclined
}
