package webclient

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
)

// These errors say what has become of a message. Package sf exports and explains them.
var (
	ErrRefused        = errors.New("the request was refused")
	ErrUnavailable    = errors.New("no worker has taken the request")
	ErrPending        = errors.New("the message is committed, and its answer has not come")
	ErrOutcomeUnknown = errors.New("the outcome of the message is unknown")
)

// A ClientError says why a client has no result. Package sf exports and explains it.
type ClientError struct {
	// Reason has the words of the worker or the function, without the address and the advice.
	Reason string
	// Status is the HTTP status, if an answer has decided the outcome.
	Status int
	// Key is the idempotency key, with which the message can be sent again.
	Key string

	text   string
	causes []error
}

// Error names the message, the reason and what to do.
func (e *ClientError) Error() string { return e.text }

// Unwrap returns the outcome, and the errors of the context and the network.
func (e *ClientError) Unwrap() []error { return e.causes }

func (r *run) fail(status int, reason, advice string, causes ...error) error {
	text := fmt.Sprintf("the state of %s/%s: %s", r.Function, r.ID, reason)
	if r.Type != "" {
		text = fmt.Sprintf("%s for %s/%s: %s", r.Type, r.Function, r.ID, reason)
	}
	if advice != "" {
		text += ". " + advice
	}
	return &ClientError{Reason: reason, Status: status, Key: r.key, text: text, causes: slices.DeleteFunc(causes, func(e error) bool { return e == nil })}
}

// gatewayStatuses are those with which a proxy has not passed the request on.
var gatewayStatuses = []int{401, 403, 404, 405, 407, 413, 414, 431}

// lastError is for a response after which another attempt would not help.
func (r *run) lastError(got *Response) error {
	reason, status := got.Reason(), got.Status
	var unknown error
	if r.key != "" {
		unknown = ErrOutcomeUnknown
	}
	switch location := got.Header.Get("Location"); {
	case status/100 == 3 && location != "":
		return r.fail(status, fmt.Sprintf("status %d redirects to %s", status, location), "The client follows no redirect: give it the final URL", unknown)
	case !got.isProblem() && !slices.Contains(gatewayStatuses, status):
		return r.fail(status, "no function has answered: "+reason, "Check that the URL leads to the HTTP ingress, and that the module has no answer: false", unknown)
	case status >= http.StatusInternalServerError:
		return r.fail(status, reason, "", unknown)
	case status == http.StatusBadRequest: // It is about the message itself, so it holds for all attempts.
		return r.fail(status, reason, "", ErrRefused)
	case r.fetch != "":
		return r.fail(status, reason, "The message is committed, but its answer cannot be fetched")
	case status == http.StatusUnprocessableEntity && r.Key != "":
		return r.fail(status, reason, "An earlier message with this key has been accepted", ErrRefused)
	case r.key != "" && r.mayHaveArrived: // A refusal proves nothing about an earlier attempt.
		return r.unsettled(status, reason)
	case status == http.StatusNotFound: // As a refusal, it would look like a workflow's answer that there is no such run.
		return r.fail(status, reason, "Check the URL, and that the function has sf.Web or a state with the option read")
	case r.Key != "":
		return r.fail(status, reason, "An earlier message with this key may have been accepted", ErrRefused)
	}
	return r.fail(status, reason, "", ErrRefused)
}

// outOfTime is for a context that has ended, or will end before the next attempt.
func (r *run) outOfTime(ended error) error {
	reason := "no answer: " + ended.Error()
	if r.trouble != nil {
		reason += fmt.Sprintf(" (%s: %v)", r.host, r.trouble)
	}
	switch {
	case r.Key != "" || r.key != "" && r.mayHaveArrived:
		return r.unsettled(0, reason, ended, r.trouble)
	case r.fetch != "":
		return r.fail(0, reason, "Ask again, or give it more time", ErrPending, ended, r.trouble)
	}
	return r.fail(0, reason, "", ErrUnavailable, ended, r.trouble)
}

func (r *run) unsettled(status int, reason string, causes ...error) error {
	again := fmt.Sprintf("send it again with the key %q", r.key)
	if r.fetch != "" {
		advice := "The message is committed. Perhaps its function is down, fails or has not replied yet. For the answer, " + again
		return r.fail(status, reason, advice, append(causes, ErrPending)...)
	}
	return r.fail(status, reason, "The message may have been accepted: "+again, append(causes, ErrOutcomeUnknown)...)
}
