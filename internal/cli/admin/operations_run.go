package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/operations"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

const (
	// maxNamed limits how many addresses or dead letters an operation accepts by name.
	maxNamed = 1000

	// progressInterval is the pause between two lines of progress.
	progressInterval = time.Second

	// maxShownFailures limits the failures that are listed as text. The JSON has more.
	maxShownFailures = 50
)

// operationResult is the JSON document of an operation.
type operationResult struct {
	adminapi.Operation
	NotTried int                         `json:"notTried"` // found, but not tried before the operation ended
	Failures []adminapi.OperationFailure `json:"failures"` // only the first failures if there are very many
	// Workers are the changes of a whole function, one for each worker. Such a change is no operation of the API: it has no id.
	Workers []adminapi.WorkerCommitted `json:"workers,omitempty"`
}

// runOperation applies one action to many addresses or dead letters. Without --yes it makes a dry run first, and asks the user with its result.
func (s *session) runOperation(ctx context.Context, c *changeFlags, in adminapi.NewOperation) error {
	if err := s.checkCanConfirm(c); err != nil {
		return err
	}
	if n := max(len(in.Addresses), len(in.Letters)); n > maxNamed {
		return cli.Usagef("these are %d, and one command accepts %d by name: select them by a filter, or use xargs -n %d", n, maxNamed, maxNamed)
	}
	in.Abandon, in.DryRun = c.abandon, !c.yes
	result, err := s.startAndAwait(ctx, in)
	if err != nil {
		return err
	}
	if in.DryRun && !c.dryRun && result.Done > 0 && result.State == operations.Done {
		if err := s.askYesNo(ctx, s.confirmationText(ctx, result, in.Addresses)); err != nil {
			return err
		}
		if result, err = s.confirmAndAwait(ctx, in, result); err != nil {
			return err
		}
	}
	if err := s.print(result, func() error { return s.printOperationResult(result) }); err != nil {
		return err
	}
	if result.Failed > 0 || result.State != operations.Done {
		return cli.StderrOnly(&cli.Failure{Title: "Not all done", ExitCode: cli.ExitPartial,
			Detail: fmt.Sprintf("%s: %d done, %d failed, %d not tried%s", result.Action, result.Done, result.Failed, result.NotTried, reasonSuffix(result.Reason))})
	}
	return checkComplete(result.Missing)
}

// startAndAwait starts an operation and waits for its end. A retry of a whole function needs no operation, because each worker makes one change.
func (s *session) startAndAwait(ctx context.Context, in adminapi.NewOperation) (*operationResult, error) {
	if result, made := s.retryFunction(ctx, in); made {
		return result, nil
	}
	op, err := s.api.Begin(context.WithoutCancel(ctx), in)
	if err != nil {
		return nil, err
	}
	return s.await(ctx, op, in.DryRun)
}

// confirmAndAwait makes the changes that a dry run has found. Those that it has found impossible were not confirmed, so they count as failed.
func (s *session) confirmAndAwait(ctx context.Context, in adminapi.NewOperation, dryRun *operationResult) (*operationResult, error) {
	if dryRun.ID == "" { // A retry of a whole function only brings forward attempts that the workers would make anyway.
		in.DryRun = false
		return s.startAndAwait(ctx, in)
	}
	op, err := s.api.Confirm(context.WithoutCancel(ctx), dryRun.ID)
	if err != nil {
		return nil, err
	}
	result, err := s.await(ctx, op, false)
	if err != nil {
		return nil, err
	}
	result.Found, result.Failed = result.Found+dryRun.Failed, result.Failed+dryRun.Failed
	result.Failures = append(result.Failures, dryRun.Failures...)
	result.Missing = append(result.Missing, slices.DeleteFunc(dryRun.Missing, func(m adminapi.Missing) bool {
		return slices.ContainsFunc(result.Missing, func(still adminapi.Missing) bool { return still.Worker == m.Worker })
	})...)
	return result, nil
}

// await is follow for an operation that this command has begun.
func (s *session) await(ctx context.Context, op *adminapi.Operation, isDryRun bool) (*operationResult, error) {
	result, err := s.follow(ctx, op)
	if err != nil && !isDryRun {
		return nil, &cli.Failure{Title: "Operation lost", ExitCode: cli.ExitUnknown, Err: err, Detail: fmt.Sprintf(
			"operation %s was begun, and how far it came is not known: %s; the same command finds what is left to do", op.ID, cli.ExplainAPIError(err))}
	}
	return result, err
}

// retryFunction makes each worker retry the failing addresses of a function, if in asks for exactly that. made is false otherwise, and also if a
// worker cannot retry. An operation then retries the addresses of the other workers, and reports the missing part.
func (s *session) retryFunction(ctx context.Context, in adminapi.NewOperation) (result *operationResult, made bool) {
	f := in.Filter
	if in.Action != string(control.ActionRetry) || f == nil || f.Prefix != "" || f.Status != "" && f.Status != string(control.StatusFailing) {
		return nil, false
	}
	fn, err := protocol.ParseTypeName(f.Function)
	if err != nil { // the filter has no function, or the API will reject its name
		return nil, false
	}
	// A dry run always comes first. If one worker refused the real change, the retries of the others would be missing from the operation's result.
	done, err := s.api.ChangeFunction(context.WithoutCancel(ctx), fn, control.FunctionRetry, true)
	if err == nil && !in.DryRun {
		done, err = s.api.ChangeFunction(context.WithoutCancel(ctx), fn, control.FunctionRetry, false)
	}
	if err != nil {
		return nil, false
	}
	result = &operationResult{Failures: []adminapi.OperationFailure{}, Workers: done.Workers, Operation: adminapi.Operation{
		Action: in.Action, Filter: f, DryRun: in.DryRun, State: operations.Done, Missing: []adminapi.Missing{},
	}}
	for _, w := range done.Workers {
		result.Done += control.Retried(w.Done)
		if result.Began.IsZero() || w.Time.Before(result.Began) {
			result.Began = w.Time
		}
		if result.Ended == nil || w.Time.After(*result.Ended) {
			result.Ended = &w.Time
		}
	}
	result.Found = result.Done
	return result, true
}

// follow prints the progress of an operation until it has ended. When ctx is done, follow cancels the operation.
func (s *session) follow(ctx context.Context, op *adminapi.Operation) (*operationResult, error) {
	progress := &progressPrinter{s: s, printedAt: time.Now()}
	defer progress.clearLine()
	op, err := s.api.Await(ctx, op, func(now *adminapi.Operation, cancelled bool) {
		if cancelled && now.Ended == nil {
			fmt.Fprintln(s.Err, "cancelled; what is being changed is still waited for")
		}
		progress.print(now)
	})
	if err != nil {
		return nil, err
	}
	return s.withFailures(context.WithoutCancel(ctx), op)
}

// withFailures fetches the failures of an operation, and returns its result.
func (s *session) withFailures(ctx context.Context, op *adminapi.Operation) (*operationResult, error) {
	all := &operationResult{Operation: *op, NotTried: op.Found - op.Done - op.Settled - op.Failed, Failures: []adminapi.OperationFailure{}}
	if op.Failed == 0 {
		return all, nil
	}
	failures, err := s.api.Failures(ctx, op.ID)
	all.Failures = failures
	return all, err
}

// confirmationText describes the result of a dry run for askYesNo, with a few addresses as examples.
func (s *session) confirmationText(ctx context.Context, dryRun *operationResult, named []adminapi.AddressName) string {
	const examples = 5
	var text strings.Builder
	fmt.Fprintf(&text, "%s %s", verb(dryRun.Action), countTargets(&dryRun.Operation, dryRun.Done))
	if dryRun.Failed > 0 {
		fmt.Fprintf(&text, "; %d more cannot be changed", dryRun.Failed)
		if len(dryRun.Failures) > 0 {
			fmt.Fprintf(&text, ", such as %s: %s", failedName(&dryRun.Failures[0]), cli.Flatten(dryRun.Failures[0].Reason))
		}
	}
	if f := dryRun.Filter; f != nil && !isDeadLetterAction(dryRun.Action) {
		filter := client.AddressFilter{Function: f.Function, Prefix: f.Prefix, Status: f.Status}
		some, _ := s.api.Addresses(ctx, filter, examples+len(dryRun.Failures)) // examples are optional
		for i := range some.Addresses {
			named = append(named, adminapi.AddressName{Function: some.Addresses[i].Function, ID: some.Addresses[i].ID})
		}
	}
	named = slices.DeleteFunc(slices.Clone(named), func(a adminapi.AddressName) bool {
		return slices.ContainsFunc(dryRun.Failures, func(f adminapi.OperationFailure) bool { return f.Address != nil && *f.Address == a })
	})
	for _, a := range named[:min(examples, len(named))] {
		text.WriteString("\n  " + wording.AddressWord(a.Function+"/"+a.ID))
	}
	if len(named) > 0 && dryRun.Done > examples {
		text.WriteString("\n  …")
	}
	for _, m := range dryRun.Missing {
		text.WriteString("\nThere may be more: " + m.String())
	}
	return text.String()
}

func isDeadLetterAction(action string) bool { return action == "replay" || action == "drop" }

// countTargets formats n as a number of addresses or of dead letters, whichever the operation changes.
func countTargets(op *adminapi.Operation, n int) string {
	if isDeadLetterAction(op.Action) {
		return cli.Count(n, "dead letter")
	}
	return cli.Count(n, "address")
}

// verb returns the words for an action that precede a number of targets.
func verb(action string) string {
	if action == string(control.ActionSkip) {
		return "skip a message of"
	}
	return action
}

// pastTense has the verb of each action in the past tense.
var pastTense = map[string]string{
	"retry": "retried", "skip": "skipped a message of", "pause": "paused", "resume": "resumed", "replay": "replayed", "drop": "dropped",
}

func reasonSuffix(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}

// progressPrinter prints the progress of an operation. On a terminal it overwrites one line.
type progressPrinter struct {
	s         *session
	printedAt time.Time
	lineOpen  bool // the terminal's line has a text that clearLine must erase
}

func (p *progressPrinter) print(op *adminapi.Operation) {
	if time.Since(p.printedAt) < progressInterval {
		return
	}
	p.printedAt = time.Now()
	text := progressText(op)
	if cli.TerminalColumns(p.s.Err) > 0 {
		fmt.Fprintf(p.s.Err, "\r\x1b[K%s", text)
		p.lineOpen = true
		return
	}
	fmt.Fprintln(p.s.Err, text)
}

func progressText(op *adminapi.Operation) string {
	found := "found so far"
	if op.Ended != nil {
		found = "found"
	}
	return fmt.Sprintf("%d of %s %s, %d failed", op.Done+op.Settled+op.Failed, countTargets(op, op.Found), found, op.Failed)
}

func (p *progressPrinter) clearLine() {
	if p.lineOpen {
		fmt.Fprint(p.s.Err, "\r\x1b[K")
	}
}

func (s *session) printOperationResult(op *operationResult) error {
	switch {
	case op.Found == 0 && op.State == operations.Done:
		fmt.Fprintf(s.Out, "no such %s, so nothing was done\n", strings.TrimPrefix(countTargets(&op.Operation, 1), "1 "))
		return nil
	case op.DryRun:
		fmt.Fprintf(s.Out, "nothing was changed; it would %s %s, and %d would fail\n", verb(op.Action), countTargets(&op.Operation, op.Done), op.Failed)
	default:
		fmt.Fprintf(s.Out, "%s %s, %d failed\n", cmp.Or(pastTense[op.Action], op.Action), countTargets(&op.Operation, op.Done), op.Failed)
	}
	if op.Settled > 0 {
		fmt.Fprintf(s.Out, "%s skipped: already recovered or handled\n", countTargets(&op.Operation, op.Settled))
	}
	switch op.State {
	case operations.Cancelled:
		fmt.Fprintf(s.Out, "cancelled before the end: %s found and not tried, and there may be more\n", countTargets(&op.Operation, op.NotTried))
	case operations.Failed:
		fmt.Fprintf(s.Out, "it could not continue: %s\n", cli.Flatten(op.Reason))
	}
	if len(op.Failures) == 0 {
		return nil
	}
	t := cli.NewTable("FAILED", "WHY")
	for i := range op.Failures[:min(maxShownFailures, len(op.Failures))] {
		t.Add(failedName(&op.Failures[i]), cli.Flatten(op.Failures[i].Reason))
	}
	fmt.Fprintln(s.Out)
	if err := t.Print(s.Out); err != nil {
		return err
	}
	if more := op.Failed - maxShownFailures; more > 0 {
		fmt.Fprintf(s.Out, "… and %d more; --output json lists %d\n", more, len(op.Failures))
	}
	return nil
}

func failedName(f *adminapi.OperationFailure) string {
	switch {
	case f.Letter != nil:
		return f.Letter.String()
	case f.Address != nil:
		return wording.AddressWord(f.Address.Function + "/" + f.Address.ID)
	}
	return ""
}

// addressNames converts addresses to the form that an operation takes.
func addressNames(list []protocol.Address) []adminapi.AddressName {
	var all []adminapi.AddressName
	for _, a := range list {
		all = append(all, adminapi.AddressName{Function: a.Type.String(), ID: a.ID})
	}
	return all
}
