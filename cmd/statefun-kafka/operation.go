package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/operations"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

const (
	// maxNamed is how many addresses or dead letters an operation takes by name.
	maxNamed = 1000

	// progressPause is how often the progress is told.
	progressPause = time.Second

	// shownFailures is how many failures are listed as text; JSON has more.
	shownFailures = 50
)

// operated is an operation as scripts get it.
type operated struct {
	adminapi.Operation
	NotTried int                         `json:"notTried"` // of what it had found
	Failures []adminapi.OperationFailure `json:"failures"` // the first of them, if there are very many
	// Workers are the changes of a whole function, one for each worker. Such a change is no operation of the API: it has no id.
	Workers []adminapi.WorkerCommitted `json:"workers,omitempty"`
}

// operate lets the application do the same to many addresses or dead letters, after its user has seen how many there are.
func (s *session) operate(ctx context.Context, c *changeFlags, in adminapi.NewOperation) error {
	if err := s.allowed(c); err != nil {
		return err
	}
	if n := max(len(in.Addresses), len(in.Letters)); n > maxNamed {
		return usagef("these are %d, and one command accepts %d by name: select them by a filter, or use xargs -n %d", n, maxNamed, maxNamed)
	}
	in.Abandon, in.DryRun = c.abandon, !c.yes
	result, err := s.carryOut(ctx, in)
	if err != nil {
		return err
	}
	if in.DryRun && !c.dryRun && result.Done > 0 && result.State == operations.Done {
		if err := s.agree(ctx, s.question(ctx, result, in.Addresses)); err != nil {
			return err
		}
		in.DryRun = false
		if in.Filter != nil && in.Filter.To == nil {
			agreed := *in.Filter
			agreed.To = &result.Began // what fails since then was not asked about
			in.Filter = &agreed
		}
		if result, err = s.carryOut(ctx, in); err != nil {
			return err
		}
	}
	if err := s.print(result, func() error { return s.printOperated(result) }); err != nil {
		return err
	}
	if result.Failed > 0 || result.State != operations.Done {
		return asPrinted(&failure{Title: "Not all done", ExitCode: exitPartly,
			Detail: fmt.Sprintf("%s: %d done, %d failed, %d not tried%s", result.Action, result.Done, result.Failed, result.NotTried, because(result.Reason))})
	}
	return complete(result.Missing)
}

// carryOut begins an operation and waits for its end. A retry of a whole function needs none: each worker makes one change.
func (s *session) carryOut(ctx context.Context, in adminapi.NewOperation) (*operated, error) {
	if result, made := s.retryFunction(ctx, in); made {
		return result, nil
	}
	op, err := s.api.Begin(context.WithoutCancel(ctx), in)
	if err != nil {
		return nil, err
	}
	result, err := s.follow(ctx, op)
	if err != nil && !in.DryRun {
		return nil, &failure{Title: "Operation lost", ExitCode: exitUnknown, err: err, Detail: fmt.Sprintf(
			"operation %s was begun, and how far it came is not known: %s; the same command finds what is left to do", op.ID, tell(err))}
	}
	return result, err
}

// retryFunction lets each worker call the failing addresses of a function again, if that is what is to be done. It is not made if a worker
// cannot do it: an operation then retries the addresses of the others, and says which part is missing.
func (s *session) retryFunction(ctx context.Context, in adminapi.NewOperation) (result *operated, made bool) {
	f := in.Filter
	if in.Action != string(control.ActionRetry) || f == nil || f.Prefix != "" || f.Status != "" && f.Status != string(control.StatusFailing) {
		return nil, false
	}
	fn, err := protocol.ParseTypeName(f.Function)
	if err != nil { // there is none, or the API says what is wrong
		return nil, false
	}
	// First a dry run in any case: what the others have done when one worker cannot do it would be missing in the result of the operation.
	done, err := s.api.ChangeFunction(context.WithoutCancel(ctx), fn, control.FunctionRetry, true)
	if err == nil && !in.DryRun {
		done, err = s.api.ChangeFunction(context.WithoutCancel(ctx), fn, control.FunctionRetry, false)
	}
	if err != nil {
		return nil, false
	}
	result = &operated{Failures: []adminapi.OperationFailure{}, Workers: done.Workers, Operation: adminapi.Operation{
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

// follow tells the progress of an operation until it has ended. When ctx ends, it cancels the operation.
func (s *session) follow(ctx context.Context, op *adminapi.Operation) (*operated, error) {
	progress := &progress{s: s, told: time.Now()}
	defer progress.end()
	op, err := s.api.Await(ctx, op, func(now *adminapi.Operation, cancelled bool) {
		if cancelled && now.Ended == nil {
			fmt.Fprintln(s.err, "cancelled; what is being changed is still waited for")
		}
		progress.tell(now)
	})
	if err != nil {
		return nil, err
	}
	return s.withFailures(context.WithoutCancel(ctx), op)
}

// withFailures adds what an operation could not change.
func (s *session) withFailures(ctx context.Context, op *adminapi.Operation) (*operated, error) {
	all := &operated{Operation: *op, NotTried: op.Found - op.Done - op.Settled - op.Failed, Failures: []adminapi.OperationFailure{}}
	if op.Failed == 0 {
		return all, nil
	}
	failures, err := s.api.Failures(ctx, op.ID)
	all.Failures = failures
	return all, err
}

// question shows what an operation would do, with some of the addresses.
func (s *session) question(ctx context.Context, would *operated, named []adminapi.AddressName) string {
	const examples = 5
	var text strings.Builder
	fmt.Fprintf(&text, "%s %s", verb(would.Action), things(&would.Operation, would.Done))
	if would.Failed > 0 {
		fmt.Fprintf(&text, "; %d more cannot be changed", would.Failed)
		if len(would.Failures) > 0 {
			fmt.Fprintf(&text, ", such as %s: %s", failedName(&would.Failures[0]), prose(would.Failures[0].Reason))
		}
	}
	if f := would.Filter; f != nil && !isOfLetters(would.Action) {
		filter := client.AddressFilter{Function: f.Function, Prefix: f.Prefix, Status: f.Status}
		some, _ := s.api.Addresses(ctx, filter, examples+len(would.Failures)) // the question can do without those that are missing
		for i := range some.Addresses {
			named = append(named, adminapi.AddressName{Function: some.Addresses[i].Function, ID: some.Addresses[i].ID})
		}
	}
	named = slices.DeleteFunc(slices.Clone(named), func(a adminapi.AddressName) bool {
		return slices.ContainsFunc(would.Failures, func(f adminapi.OperationFailure) bool { return f.Address != nil && *f.Address == a })
	})
	for _, a := range named[:min(examples, len(named))] {
		text.WriteString("\n  " + wording.AddressWord(a.Function+"/"+a.ID))
	}
	if len(named) > 0 && would.Done > examples {
		text.WriteString("\n  …")
	}
	for _, m := range would.Missing {
		text.WriteString("\nThere may be more: " + m.String())
	}
	return text.String()
}

func isOfLetters(action string) bool { return action == "replay" || action == "drop" }

// things counts what an operation is about.
func things(op *adminapi.Operation, n int) string {
	if isOfLetters(op.Action) {
		return count(n, "dead letter")
	}
	return count(n, "address")
}

// verb says what an action does to many.
func verb(action string) string {
	if action == string(control.ActionSkip) {
		return "skip a message of"
	}
	return action
}

// past says what an action has done.
func past(action string) string {
	for i := range addressChanges {
		if string(addressChanges[i].action) == action {
			return addressChanges[i].past
		}
	}
	for i := range deadLetterChanges {
		if deadLetterChanges[i].name == action {
			return deadLetterChanges[i].past
		}
	}
	return action
}

func because(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}

// progress tells how far an operation is.
type progress struct {
	s    *session
	told time.Time
	line bool // a line of a terminal is in use
}

func (p *progress) tell(op *adminapi.Operation) {
	if time.Since(p.told) < progressPause {
		return
	}
	p.told = time.Now()
	text := progressText(op)
	if terminalColumns(p.s.err) > 0 {
		fmt.Fprintf(p.s.err, "\r\x1b[K%s", text)
		p.line = true
		return
	}
	fmt.Fprintln(p.s.err, text)
}

func progressText(op *adminapi.Operation) string {
	found := "found so far"
	if op.Ended != nil {
		found = "found"
	}
	return fmt.Sprintf("%d of %s %s, %d failed", op.Done+op.Settled+op.Failed, things(op, op.Found), found, op.Failed)
}

func (p *progress) end() {
	if p.line {
		fmt.Fprint(p.s.err, "\r\x1b[K")
	}
}

// printOperated tells what an operation has done.
func (s *session) printOperated(op *operated) error {
	switch {
	case op.Found == 0 && op.State == operations.Done:
		fmt.Fprintf(s.out, "no such %s, so nothing was done\n", strings.TrimPrefix(things(&op.Operation, 1), "1 "))
		return nil
	case op.DryRun:
		fmt.Fprintf(s.out, "nothing was changed; it would %s %s, and %d would fail\n", verb(op.Action), things(&op.Operation, op.Done), op.Failed)
	default:
		fmt.Fprintf(s.out, "%s %s, %d failed\n", past(op.Action), things(&op.Operation, op.Done), op.Failed)
	}
	if op.Settled > 0 {
		fmt.Fprintf(s.out, "%s skipped: already recovered or handled\n", things(&op.Operation, op.Settled))
	}
	switch op.State {
	case operations.Cancelled:
		fmt.Fprintf(s.out, "cancelled before the end: %s found and not tried, and there may be more\n", things(&op.Operation, op.NotTried))
	case operations.Failed:
		fmt.Fprintf(s.out, "it could not continue: %s\n", prose(op.Reason))
	}
	if len(op.Failures) == 0 {
		return nil
	}
	t := newTable("FAILED", "WHY")
	for i := range op.Failures[:min(shownFailures, len(op.Failures))] {
		t.add(failedName(&op.Failures[i]), prose(op.Failures[i].Reason))
	}
	fmt.Fprintln(s.out)
	if err := t.print(s.out); err != nil {
		return err
	}
	if more := op.Failed - shownFailures; more > 0 {
		fmt.Fprintf(s.out, "… and %d more; --output json lists %d\n", more, len(op.Failures))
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

// names are addresses for an operation.
func names(list []protocol.Address) []adminapi.AddressName {
	var all []adminapi.AddressName
	for _, a := range list {
		all = append(all, adminapi.AddressName{Function: a.Type.String(), ID: a.ID})
	}
	return all
}
