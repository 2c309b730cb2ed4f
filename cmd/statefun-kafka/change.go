package main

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
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// changeFlags are what all commands have that change a running application.
type changeFlags struct {
	yes, dryRun, abandon bool
	mayWait              bool // for a call of the address
}

func (c *changeFlags) addWithoutAbandon(flags *pflag.FlagSet) {
	flags.BoolVarP(&c.yes, "yes", "y", false, "do not ask; required without a terminal")
	flags.BoolVar(&c.dryRun, "dry-run", false, "check and show the change, but do not make it")
}

// add is for changes that may have to wait for a call.
func (c *changeFlags) add(flags *pflag.FlagSet) {
	c.addWithoutAbandon(flags)
	c.mayWait = true
	flags.BoolVar(&c.abandon, "abandon", false, "cancel a running call and repeat it later, instead of waiting for it")
}

// waitNotice is when somebody who waits for a change is told what it waits for.
const waitNotice = 2 * time.Second

// changed is the answer to a change.
type changed struct {
	DryRun bool `json:"dryRun"`
	control.Committed
}

// changeOne makes a change of an address after its user has seen what it does and has agreed.
func (s *session) changeOne(ctx context.Context, c *changeFlags, what string, change client.Change) error {
	if err := s.permit(ctx, c, what, s.dryRunOf(ctx, change)); err != nil {
		return err
	}
	notice := time.AfterFunc(waitNotice, func() {
		if c.mayWait {
			fmt.Fprintln(s.err, "waiting for a call of the address to end, up to a minute; --abandon gives the call up")
		}
	})
	done, err := s.api.Change(ctx, change, client.How{DryRun: c.dryRun, Abandon: c.abandon})
	notice.Stop()
	if err != nil {
		return err
	}
	return s.print(changed{c.dryRun, *done}, func() error {
		fmt.Fprintln(s.out, c.sentence(done.Done))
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

// sentence tells what the API says that it has done.
func (c *changeFlags) sentence(done string) string {
	if c.dryRun {
		return "nothing was changed; it would have " + prose(done)
	}
	return prose(done)
}

// permit asks whether a change may be made, unless the flags say so. What cannot be done, which check finds out, is not worth a question.
func (s *session) permit(ctx context.Context, c *changeFlags, what string, check func() error) error {
	if err := s.allowed(c); err != nil || c.yes || c.dryRun {
		return err
	}
	if err := check(); err != nil {
		return err
	}
	return s.agree(ctx, what)
}

// allowed refuses a change for which nobody can be asked.
func (s *session) allowed(c *changeFlags) error {
	if c.yes || c.dryRun || terminalColumns(s.in) > 0 {
		return nil
	}
	return usagef("this changes a running application, and there is no terminal to ask on: give --yes to do it, or --dry-run to see what it would do")
}

// errDeclined ends a command whose user has said no.
var errDeclined = errors.New("nothing was changed")

// agree shows what will be done and waits for a yes.
func (s *session) agree(ctx context.Context, what string) error {
	fmt.Fprintf(s.err, "%s\nDo it? [y/N] ", what)
	answer := make(chan string, 1)
	go func() { // ends with the line, or with the process
		line, err := bufio.NewReader(s.in).ReadString('\n')
		if errors.Is(err, io.EOF) {
			fmt.Fprintln(s.err)
		}
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-answer:
		if line == "y" || line == "yes" {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(s.err)
	}
	return errDeclined
}
