package adminapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording/failedcall"
)

// discreet is a worker whose errors quote no value to callers below the role read-payloads. What a function answers with a failure,
// and what a decoder says of a record, may have one in it.
type discreet struct{ control.Worker }

func hidesValues(ctx context.Context) bool { return senderOf(ctx).Role < access.ReadPayloads }

// Address is control.Worker's.
func (d discreet) Address(ctx context.Context, a protocol.Address) (control.Address, error) {
	found, err := d.Worker.Address(ctx, a)
	if hidesValues(ctx) {
		found.Failure = withoutValues(found.Failure)
	}
	return found, err
}

// Addresses is control.Worker's.
func (d discreet) Addresses(ctx context.Context, q control.AddressQuery) (control.AddressPage, error) {
	page, err := d.Worker.Addresses(ctx, q)
	if hidesValues(ctx) {
		page.Addresses = slices.Clone(page.Addresses)
		for i := range page.Addresses {
			page.Addresses[i].Failure = withoutValues(page.Addresses[i].Failure)
		}
	}
	return page, err
}

// Functions is control.Worker's.
func (d discreet) Functions(ctx context.Context) ([]control.Function, error) {
	all, err := d.Worker.Functions(ctx)
	if hidesValues(ctx) {
		all = slices.Clone(all)
		for i := range all {
			all[i].LastFailure = withoutValues(all[i].LastFailure)
		}
	}
	return all, err
}

// Endpoints is control.Worker's.
func (d discreet) Endpoints(ctx context.Context) ([]control.Endpoint, error) {
	all, err := d.Worker.Endpoints(ctx)
	if hidesValues(ctx) {
		all = slices.Clone(all)
		for i := range all {
			all[i].Failure = withoutValues(all[i].Failure)
		}
	}
	return all, err
}

// DeadLetters is control.Worker's.
func (d discreet) DeadLetters(ctx context.Context, q control.LetterQuery) (control.LetterPage, error) {
	page, err := d.Worker.DeadLetters(ctx, q)
	if hidesValues(ctx) {
		page.Letters = slices.Clone(page.Letters)
		for i := range page.Letters {
			l := &page.Letters[i]
			reason := l.Reason
			if l.Egress != "" && reason == refused { // by the program's own code, and not by the worker
				reason = "refused by " + l.Egress
			}
			l.Detail = reasonWithoutValues(reason, l.Detail)
			if l.Failures != nil {
				f := *l.Failures
				f.FirstError, f.LastError = reasonWithoutValues("", f.FirstError), reasonWithoutValues("", f.LastError)
				l.Failures = &f
			}
		}
	}
	return page, err
}

// Events is control.Worker's.
func (d discreet) Events(ctx context.Context, q control.EventQuery) (control.EventPage, error) {
	page, err := d.Worker.Events(ctx, q)
	if hidesValues(ctx) {
		page.Events = slices.Clone(page.Events)
		for i := range page.Events {
			e := &page.Events[i]
			if safe := reasonWithoutValues(e.Kind, e.Error); e.Kind != "" && safe != e.Error { // without a kind it is the worker's own
				e.Text, e.Error = strings.ReplaceAll(e.Text, e.Error, safe), safe
			}
		}
	}
	return page, err
}

// HTTPEgresses is control.Worker's.
func (d discreet) HTTPEgresses(ctx context.Context) ([]control.HTTPEgress, error) {
	all, err := d.Worker.HTTPEgresses(ctx)
	if !hidesValues(ctx) {
		return all, err
	}
	all = slices.Clone(all)
	for i := range all {
		e := &all[i]
		e.Troubles = slices.Clone(e.Troubles)
		for j, t := range e.Troubles {
			if t.Failed {
				e.Troubles[j].Detail = outcomeWithoutValues(e.Egress, t.Detail)
			}
		}
	}
	return all, err
}

// OpenRequests is control.Worker's.
func (d discreet) OpenRequests(ctx context.Context, q control.RequestQuery) (control.RequestPage, error) {
	page, err := d.Worker.OpenRequests(ctx, q)
	page.Requests = slices.Clone(page.Requests)
	for i := range page.Requests {
		hideOutcome(ctx, &page.Requests[i])
	}
	return page, err
}

// OpenRequest is control.Worker's.
func (d discreet) OpenRequest(ctx context.Context, id string) (control.OpenRequest, error) {
	r, err := d.Worker.OpenRequest(ctx, id)
	hideOutcome(ctx, &r)
	return r, err
}

func hideOutcome(ctx context.Context, r *control.OpenRequest) {
	if hidesValues(ctx) && r.Status == control.RequestEnded {
		r.LastError = outcomeWithoutValues(r.Egress, r.LastError)
	}
}

// outcomeWithoutValues is what can be told of how a request has ended. The worker quotes only the server
// of a step: the step's exception, or why its arguments were refused.
func outcomeWithoutValues(egress, text string) string {
	if text == "" || !strings.Contains(egress, "/step.") {
		return text
	}
	return "the last attempt has ended" + textIsHidden
}

const textIsHidden = " (its text needs the role read-payloads)"

func withoutValues(f *control.Failure) *control.Failure {
	if f == nil {
		return nil
	}
	safe := *f
	safe.Error = reasonWithoutValues(f.Kind, f.Error)
	return &safe
}

// refused is the kind of an answer that the worker did not take.
const refused = "refused"

// ownWords are the kinds of failure, and the reasons of dead letters, whose text is the worker's or the system's own. It names functions,
// ids, states, topics and sizes.
var ownWords = map[string]bool{
	"url": true, "connect": true, "connect-timeout": true, "tls": true, "write-timeout": true, "read-timeout": true, "call-timeout": true, "closed": true,
	"answer-too-large": true, "request-too-large": true, "cancelled": true,
	"state-type": true, "overflow": true, "skipped": true, "no-key": true, "tombstone": true, "too-large": true, "unknown-target": true,
	"unknown-topic": true, "not-authorized": true, "own-topic": true, "key-required": true, "refused-by-topic": true, "no-id": true, "no-type": true,
}

// reasonWithoutValues is what can be told of an error whatever it quotes. The kind may be left out if the text begins with it.
func reasonWithoutValues(kind, text string) string {
	call, isCall := failedcall.Parse(text)
	switch {
	case isCall:
		kind = call.Kind
	case kind == "" && failedcall.IsRefusal(text):
		kind = refused
	case kind == "" && failedcall.IsAboutState(text):
		kind = "state-type"
	}
	switch answer := call.Answer(); {
	case text == "" || ownWords[kind]:
		return text
	case kind == refused && failedcall.IsRefusal(text): // else a sink of the program has refused something, in its own words
		return failedcall.WithoutQuotations(text)
	case answer != nil:
		return fmt.Sprintf("the function answered with status %d%s", answer.Status, textIsHidden)
	case kind == "function" || kind == "panic":
		return "the function failed" + textIsHidden
	case kind == "invalid-message":
		return "the function calls the message invalid" + textIsHidden
	case kind == "undecodable":
		return "the record cannot be read" + textIsHidden
	case kind == "":
		return "it failed" + textIsHidden
	}
	return kind + textIsHidden
}
