package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// Kind is what an error means for whoever has asked.
type Kind uint8

// The kinds of errors.
const (
	Failed      Kind = iota // none of the others
	Invalid                 // what was asked for is not possible
	Unavailable             // nothing answers, or the application cannot answer at the moment
	Forbidden               // the API wants a token, or one with more rights
	NotFound                // what was asked for does not exist
	Conflict                // it is not as the change needs it, or was changed in the meantime
	Unknown                 // it is not known whether a change was made
)

// kinds are those of the API's answers; every other status is Failed.
var kinds = map[int]Kind{
	http.StatusBadRequest: Invalid, http.StatusUnprocessableEntity: Invalid, http.StatusRequestEntityTooLarge: Invalid,
	http.StatusUnauthorized: Forbidden, http.StatusForbidden: Forbidden,
	http.StatusNotFound: NotFound,
	http.StatusConflict: Conflict, http.StatusPreconditionFailed: Conflict,
	http.StatusServiceUnavailable: Unavailable, http.StatusTooManyRequests: Unavailable,
	http.StatusGatewayTimeout: Unknown,
}

// KindOf is what the status of one of several changes means.
func KindOf(status int) Kind { return kinds[status] }

// Remedy is what in the Config may have to be another one. Only the caller knows by which name his user sets it.
type Remedy uint8

// The remedies.
const (
	NoRemedy        Remedy = iota
	GiveToken              // the worker wants one
	GiveCertificate        // the worker wants one from the client
	UseTLS                 // the URL may have to begin with https://
	UseNoTLS               // it has to begin with http://
	StartWorker            // nothing listens at the URL
	CheckURL               // what listens there is silent
)

// Error is why a request has failed.
type Error struct {
	Title  string // in a few words
	Status int    // of the answer; 0: there was none
	Detail string
	Kind   Kind
	Remedy Remedy
	Facts  adminapi.Detail // what the worker's text tells

	again time.Duration // when the same request may succeed; only if nothing was done
	err   error
}

// Error says what has happened.
func (e *Error) Error() string { return e.Detail }

// Unwrap gives the reason, if it was an error of this program.
func (e *Error) Unwrap() error { return e.err }

// refused is the error that the API has answered with.
func (c *Client) refused(resp *http.Response, body []byte) error {
	e := &Error{Kind: kinds[resp.StatusCode], Status: resp.StatusCode}
	var problem struct{ Title, Detail string } // of RFC 9457
	_ = json.Unmarshal(body, &problem)         // without a text the status has to do
	e.Title, e.Detail = problem.Title, cmp.Or(problem.Detail, "the worker answers with status "+resp.Status)
	e.Facts = adminapi.ParseDetail(problem.Detail)
	if pause, ok := backoff.ParseRetryAfter(resp.Header.Get("Retry-After"), time.Second, time.Now(), time.Hour); ok && e.Kind == Unavailable {
		e.again = max(pause, time.Second)
	}
	switch {
	case e.Kind == NotFound && adminapi.IsUnknownPath(e.Detail): // NotFound would tell a script that there is nothing to delete.
		e.Kind, e.Detail = Failed, "a worker does not know this request, so compare the versions that statefun-kafka workers lists: "+e.Detail
	case resp.StatusCode != http.StatusUnauthorized:
	case e.Facts.AboutCertificate:
		e.Detail, e.Remedy = "the worker wants a client certificate", GiveCertificate
	case c.token == "" || c.tokenIsFound:
		e.Detail, e.Remedy = "the worker wants a token", GiveToken
	}
	return e
}

// foreign is the error for an answer that is not of the admin API.
func (c *Client) foreign(resp *http.Response) error {
	e := &Error{Title: "No admin API", Status: resp.StatusCode, Kind: Unavailable}
	why := "it is another program"
	switch location := resp.Header.Get("Location"); {
	case location != "":
		why = "it sends on to " + location
	case resp.StatusCode == http.StatusBadRequest && resp.TLS == nil:
		why, e.Remedy = "it may want TLS", UseTLS
	case resp.StatusCode >= http.StatusInternalServerError:
		why = "a proxy in front of the worker may not reach it"
	}
	e.Detail = fmt.Sprintf("%s does not answer as the admin API does (status %s): %s", c.base, resp.Status, why)
	return e
}

// noAnswer is the error for a request without an answer. A change that was sent may have been made.
func (c *Client) noAnswer(err error, sent bool) error {
	if asked, ok := errors.AsType[*url.Error](err); ok {
		err = asked.Err // without the address, which the text has already
	}
	e := &Error{Title: "No answer", Kind: Unavailable, err: err}
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		e.Detail, e.Remedy = "nothing answers at "+c.base, StartWorker
	case errors.Is(err, http.ErrSchemeMismatch):
		e.Detail, e.Remedy = c.base+" does not speak TLS", UseNoTLS
	case sent:
		e.Title, e.Kind = "Not known whether it was done", Unknown
		e.Detail = fmt.Sprintf("%s took the change and did not say whether it was made (%v): look at the address before you repeat it", c.base, err)
	case errors.Is(err, context.DeadlineExceeded):
		e.Detail, e.Remedy = "no answer from "+c.base+" in time", CheckURL
	default:
		e.Detail = fmt.Sprintf("ask %s: %v", c.base, err)
	}
	return e
}
