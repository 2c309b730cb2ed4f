package adminapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/operations"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// NewOperation says what is to be done to many addresses or dead letters.
type NewOperation struct {
	Action    string                   `json:"action" enum:"retry,skip,pause,resume,replay,drop" doc:"What to do: to addresses, or replay and drop to dead letters"`
	Filter    *OperationFilter         `json:"filter,omitempty" doc:"Selects them; {} selects all. Either this or a list"`
	Addresses []AddressName            `json:"addresses,omitempty" nullable:"false" maxItems:"1000" doc:"Addresses by name"`
	Letters   []control.LetterPosition `json:"letters,omitempty" nullable:"false" maxItems:"1000" doc:"Dead letters by their place"`
	DryRun    bool                     `json:"dryRun,omitempty" nullable:"true" doc:"Check everything and change nothing"`
	Abandon   bool                     `json:"abandon,omitempty" nullable:"true" doc:"Abandon running calls of the addresses, instead of waiting for them"`
}

// OperationFilter selects addresses as /addresses does, or dead letters as /dead-letters does.
type OperationFilter struct {
	Function string     `json:"function,omitempty" nullable:"true" doc:"Only those of this function, namespace/name" pattern:"/" patternDescription:"namespace/name"`
	Prefix   string     `json:"prefix,omitempty" nullable:"true" doc:"Only those whose id, or key, begins with this"`
	Status   string     `json:"status,omitempty" nullable:"true" doc:"Only addresses with this status. Without it, retry and skip select those that fail, and resume those that are paused" enum:"idle,waiting,calling,failing,paused"`
	Reason   string     `json:"reason,omitempty" nullable:"true" doc:"Only dead letters with this reason"`
	From     *time.Time `json:"from,omitempty" nullable:"true" doc:"Only dead letters of this time or later"`
	To       *time.Time `json:"to,omitempty" nullable:"true" doc:"Only dead letters from before this time, and addresses that began to fail before it"`
}

// AddressName names an address.
type AddressName struct {
	Function string `json:"function" doc:"namespace/name" pattern:"/" patternDescription:"namespace/name"`
	ID       string `json:"id"`
}

// Operation is what an operation does, and how far it is.
type Operation struct {
	ID      string           `json:"id"`
	Worker  string           `json:"worker" doc:"Worker that runs it"`
	Action  string           `json:"action"`
	Filter  *OperationFilter `json:"filter,omitempty" doc:"What it selects; absent if its request has named everything"`
	DryRun  bool             `json:"dryRun"`
	By      string           `json:"by" doc:"Who asked for it"`
	State   operations.State `json:"state" enum:"running,done,cancelled,failed" doc:"done: everything was tried; failed: it could not continue"`
	Reason  string           `json:"reason,omitempty" doc:"Why it could not continue"`
	Began   time.Time        `json:"began"`
	Ended   *time.Time       `json:"ended,omitempty" doc:"Absent while it runs"`
	Found   int              `json:"found" doc:"How many addresses or dead letters it has found so far"`
	Done    int              `json:"done" doc:"How many of them were changed, or would be in a dry run"`
	Settled int              `json:"settled" doc:"How many were skipped because they had already recovered or been handled"`
	Failed  int              `json:"failed" doc:"How many could not be changed"`
	Missing []Missing        `json:"missing" nullable:"false" doc:"Where it could not look"`
}

// OperationList is the answer of /operations.
type OperationList struct {
	Operations []Operation `json:"operations" nullable:"false" doc:"The newest first"`
	Missing    []Missing   `json:"missing" nullable:"false"`
}

// OperationFailure is an address or a dead letter that could not be changed.
type OperationFailure struct {
	Address *AddressName            `json:"address,omitempty"`
	Letter  *control.LetterPosition `json:"letter,omitempty"`
	Status  int                     `json:"status" doc:"HTTP status that a request for this change alone would have got"`
	Reason  string                  `json:"reason"`
}

// OperationFailures is a page of them.
type OperationFailures struct {
	Failures []OperationFailure `json:"failures" nullable:"false"`
	Cursor   string             `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last page"`
}

// OperationInput names an operation. atKeeper reads the name.
type OperationInput struct {
	Operation string `path:"operation" minLength:"1" doc:"Id of the operation"`
}

// FailuresInput are the parameters of /operations/ID/failures.
type FailuresInput struct {
	OperationInput
	Limit  int    `query:"limit" doc:"Most failures in the answer" minimum:"1" maximum:"1000" default:"100"`
	Cursor string `query:"cursor" doc:"The cursor of the page before; empty for the first page"`
}

// operationBegun is the answer to a new operation.
type operationBegun struct {
	Location string `header:"Location" doc:"Where to read its progress"`
	Body     Operation
}

func (s *Server) addOperations() {
	op := s.read("beginOperation", "/operations", "Do the same to many addresses or dead letters", access.Operate)
	op.Method, op.DefaultStatus, op.MaxBodyBytes, op.BodyReadTimeout = http.MethodPost, http.StatusAccepted, maxBody+1, -1
	op.Description += " The answer comes at once, and the operation runs in the background." +
		" Each change is committed and recorded separately, and stays if the operation ends early." +
		" Addresses that have recovered count as settled, and none of their messages is skipped." +
		" Dead letters of one key are replayed one by one, the oldest first. One that fails again is not replayed again." +
		" An operation has the rights of its sender, and fails if the token is removed."
	op.Middlewares = append(op.Middlewares, s.whereOthersFindIt)
	huma.Register(s.api, op, s.beginOperation)
	huma.Register(s.api, s.read("listOperations", "/operations", "What is done, or was done, to many addresses or dead letters", access.View), s.listOperations)

	of := func(id, path, summary string, role access.Role) huma.Operation {
		op := s.read(id, "/operations/{operation}"+path, summary, role)
		op.Middlewares = append(op.Middlewares, s.atKeeper)
		return op
	}
	huma.Register(s.api, of("getOperation", "", "How far an operation is", access.View), func(_ context.Context, in *OperationInput) (*body[Operation], error) {
		return s.operation(in, func(*operations.Operation) {})
	})
	huma.Register(s.api, of("listFailures", "/failures", "What an operation could not change, and why", access.View), s.listFailures)
	op = of("cancelOperation", "/cancel", "Let an operation begin no other change", access.Operate)
	op.Method = http.MethodPost
	op.Description += " The changes that are being made are still made: the operation has ended when it says so."
	huma.Register(s.api, op, func(_ context.Context, in *OperationInput) (*body[Operation], error) {
		return s.operation(in, (*operations.Operation).Cancel)
	})
	op = of("confirmOperation", "/confirm", "Make the changes that a dry run has found, and no others", access.Operate)
	op.Method, op.DefaultStatus = http.MethodPost, http.StatusAccepted
	op.Description += " The answer is a new operation. A dry run that is confirmed again answers with the same one."
	huma.Register(s.api, op, func(ctx context.Context, in *OperationInput) (*operationBegun, error) {
		dry := s.operations.Find(in.Operation)
		if dry == nil {
			return nil, forgotten(in.Operation)
		}
		return confirm(ctx, dry)
	})
}

// beginOperation needs this worker's name in the group: the id of an operation begins with it, so that all workers know whom to ask.
func (s *Server) beginOperation(ctx context.Context, in *struct{ Body NewOperation }) (*operationBegun, error) {
	b, err := s.newBulk(ctx, &in.Body)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	all, err := s.worker.Workers(limited)
	self := slices.IndexFunc(all, func(m control.Member) bool { return m.Self })
	if err == nil && self < 0 {
		err = control.ErrNotRunning
	}
	if err != nil {
		return nil, problem("begin an operation", err)
	}
	op, err := b.begin(all[self].Name)
	if err != nil {
		return nil, err
	}
	return begun(op), nil
}

func (b *bulk) begin(worker string) (*operations.Operation, error) {
	op, err := b.s.operations.Begin(worker, b)
	if err != nil {
		return nil, huma.ErrorWithHeaders(huma.Error429TooManyRequests(fmt.Sprintf("worker %s: %v; wait until one has ended, or cancel one", worker, err)),
			http.Header{"Retry-After": {"1"}})
	}
	return op, nil
}

func begun(op *operations.Operation) *operationBegun {
	return &operationBegun{Prefix + "/operations/" + url.PathEscape(op.ID), describe(op)}
}

func (s *Server) listOperations(ctx context.Context, _ *struct{}) (*body[OperationList], error) {
	parts, missing, err := ask(ctx, s, list(Prefix+"/operations").to(whoAnswers), func(context.Context) (own OperationList, _ error) {
		for _, op := range s.operations.All() {
			own.Operations = append(own.Operations, describe(op))
		}
		return own, nil
	})
	if err != nil {
		return nil, err
	}
	answer := OperationList{[]Operation{}, missing}
	for _, p := range parts {
		answer.Operations = append(answer.Operations, p.list.Operations...)
	}
	slices.SortFunc(answer.Operations, func(a, b Operation) int { return cmp.Or(b.Began.Compare(a.Began), cmp.Compare(a.ID, b.ID)) })
	return &body[OperationList]{answer}, nil
}

func (s *Server) operation(in *OperationInput, do func(*operations.Operation)) (*body[Operation], error) {
	op := s.operations.Find(in.Operation)
	if op == nil {
		return nil, forgotten(in.Operation)
	}
	do(op)
	return &body[Operation]{describe(op)}, nil
}

func (s *Server) listFailures(ctx context.Context, in *FailuresInput) (*body[OperationFailures], error) {
	op := s.operations.Find(in.Operation)
	if op == nil {
		return nil, forgotten(in.Operation)
	}
	from := 0
	if in.Cursor != "" {
		n, err := strconv.Atoi(in.Cursor)
		if err != nil || n < 0 {
			return nil, huma.Error422UnprocessableEntity(fmt.Sprintf("cursor %q is none that an answer had: leave it out to begin anew", in.Cursor))
		}
		from = n
	}
	answer := OperationFailures{Failures: []OperationFailure{}}
	for _, f := range op.Failures(from, in.Limit) {
		failure := f.Change.(interface{ failed(error) OperationFailure }).failed(f.Err)
		if failure.Letter != nil && failure.Status == http.StatusUnprocessableEntity && hidesValues(ctx) { // a decoder quotes what it cannot read
			failure.Reason = reasonWithoutValues("", failure.Reason)
		}
		answer.Failures = append(answer.Failures, failure)
	}
	if next := from + len(answer.Failures); len(op.Failures(next, 1)) > 0 {
		answer.Cursor = strconv.Itoa(next)
	}
	return &body[OperationFailures]{answer}, nil
}

// describe is an operation as the API shows it.
func describe(op *operations.Operation) Operation {
	b, p := op.Work.(*bulk), op.Progress()
	d := Operation{
		ID: op.ID, Worker: operations.WorkerOf(op.ID), Action: b.in.Action, Filter: b.in.Filter, DryRun: b.in.DryRun, By: b.by.Name,
		State: p.State, Began: p.Began.UTC(), Found: p.Found, Done: p.Done, Settled: p.Settled, Failed: p.Failed, Missing: b.missingNow(),
	}
	if p.Err != nil {
		d.Reason = p.Err.Error()
	}
	if !p.Ended.IsZero() {
		d.Ended = new(p.Ended.UTC())
	}
	return d
}

// forgotten is the answer for an operation that nobody knows.
func forgotten(id string) error {
	return huma.Error404NotFound(fmt.Sprintf("there is no operation %q: a worker remembers the last %d, until it stops. "+
		"What it had not done yet is found by a new operation with the same filter", id, operations.Kept))
}

// atKeeper lets the worker answer that runs an operation, or has run it.
func (s *Server) atKeeper(ctx huma.Context, next func(huma.Context)) {
	id := ctx.Param("operation")
	if s.operations.Find(id) != nil {
		next(ctx)
		return
	}
	r, w := humago.Unwrap(ctx)
	finding, cancel := context.WithTimeout(ctx.Context(), answerTime)
	defer cancel()
	all, err := s.worker.Workers(finding)
	keeper := slices.IndexFunc(all, func(m control.Member) bool { return m.Name == operations.WorkerOf(id) && !m.Self })
	switch {
	case err != nil:
		refuse(w, problem("find the worker of operation "+id, err))
	case keeper < 0 || senderOf(ctx.Context()).forwarded:
		refuse(w, forgotten(id))
	default:
		s.forward(w, r, all[keeper])
	}
}

// whereOthersFindIt lets an operation run on a worker that has partitions. On a cluster without topic
// ids, the others do not know the address of a worker without any: see membership.RackOf.
func (s *Server) whereOthersFindIt(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	finding, cancel := context.WithTimeout(ctx.Context(), answerTime)
	defer cancel()
	all, _ := s.worker.Workers(finding) // the handler asks again, and tells the error
	known := func(m control.Member) bool { return len(m.Partitions) > 0 && (m.Self || m.Admin != "") }
	to := slices.IndexFunc(all, known)
	if to < 0 || senderOf(ctx.Context()).forwarded || slices.ContainsFunc(all, func(m control.Member) bool { return m.Self && known(m) }) {
		next(ctx)
		return
	}
	s.forward(w, r, all[to])
}

// statusOf is the status and the text of an error that the API has answered with, or would have.
func statusOf(err error) (status int, reason string) {
	var no rejection
	var answer huma.StatusError
	switch {
	case errors.As(err, &no):
		return no.Status, no.Detail
	case errors.As(err, &answer):
		return answer.GetStatus(), answer.Error()
	}
	return http.StatusInternalServerError, err.Error()
}
