package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// lookPause is the time between two looks at a run.
const lookPause = 200 * time.Millisecond

// runCommand is command for a command whose arguments name the address of a run, as one word or as function and id.
func (f *sessionFlags) runCommand(p *cli.Program, cmd *cobra.Command, run func(context.Context, *session, protocol.Address) error) *cobra.Command {
	cmd.ValidArgsFunction = f.completeAddress(p)
	cmd.Args = func(cmd *cobra.Command, args []string) error { return oneAddress(cmd, joinFunctionAndID(args)) }
	return f.command(p, cmd, func(ctx context.Context, s *session, args []string) error {
		at, err := parseAddress(joinFunctionAndID(args)[0])
		if err != nil {
			return err
		}
		return run(ctx, s, at)
	})
}

// joinFunctionAndID makes one address of two arguments that are a function and an id.
func joinFunctionAndID(args []string) []string {
	if len(args) == 2 && strings.Count(args[0], "/") == 1 {
		return []string{args[0] + "/" + args[1]}
	}
	return args
}

// runScope says what readRun reads.
type runScope int

const (
	newestRun    runScope = iota
	runOfHistory          // also if a later run has begun
	withoutSteps          // the newest run, also if its pages are damaged
)

// readRun reads the states of a workflow's address. The run is empty if there are none.
func (s *session) readRun(ctx context.Context, at protocol.Address, scope runScope) (*workflow.Run, error) {
	run, err := adminapi.RunReader{
		List:  func() (*adminapi.StateList, error) { return s.api.State(ctx, at) },
		Value: func(name string) (*control.StateValue, error) { return s.api.StateValue(ctx, at, name) },
		Past:  scope == runOfHistory, HeadsOnly: scope == withoutSteps,
	}.Read()
	switch hidden, isHidden := errors.AsType[*adminapi.HiddenStateError](err); {
	case isHidden:
		return nil, &cli.Failure{Title: "Not shown", ExitCode: cli.ExitForbidden,
			Detail: fmt.Sprintf("the state %s of the run is not shown: %s", wording.ShellWord(hidden.Name), hiddenReasons)}
	case errors.Is(err, adminapi.ErrRunChanged):
		return nil, &cli.Failure{Title: "Not shown", Detail: err.Error(), ExitCode: cli.ExitUnavailable}
	case err != nil:
		return nil, fmt.Errorf("%s: %w", wording.AddressWord(at.String()), err)
	}
	return run, nil
}

// findRun is readRun for an address that must have a run, the result or the history of one, or signals for one.
func (s *session) findRun(ctx context.Context, at protocol.Address, scope runScope) (*workflow.Run, *control.Address, error) {
	run, err := s.readRun(ctx, at, scope)
	if err != nil {
		return nil, nil, err
	}
	address, err := s.api.Address(ctx, at)
	if err != nil || run.Journal != nil || run.Outcome() != nil || run.Inbox != nil {
		return run, address, err
	}
	detail := wording.AddressWord(at.String()) + " has no run of a workflow, and no result of one"
	if scope == runOfHistory {
		detail = wording.AddressWord(at.String()) + " has no history: the steps of failed and cancelled runs are kept for the workflow's keep_failed"
	} else if address.WaitingInputs > 0 {
		detail += "; messages wait for it, see " + s.nextCommand("address", wording.Address(at.String()))
	}
	return nil, nil, &cli.Failure{Title: "No such run", Detail: detail, ExitCode: cli.ExitNotFound}
}

// isWaiting reports whether a message of a type is among the first ones that wait for an address.
func (s *session) isWaiting(ctx context.Context, at protocol.Address, typename string) (bool, error) {
	waiting, err := s.api.Messages(ctx, at, mostInputs)
	if err != nil {
		return false, err
	}
	for i := range waiting.Inputs {
		if waiting.Inputs[i].Value.Type == typename {
			return true, nil
		}
	}
	return false, nil
}

// lookUntil calls look until it returns true or the time is up, and at least once. It reports whether look has returned true.
func lookUntil(ctx context.Context, timeout time.Duration, look func() bool) bool {
	for deadline := time.Now().Add(timeout); !look(); {
		if time.Now().After(deadline) {
			return false
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(lookPause):
		}
	}
	return true
}
