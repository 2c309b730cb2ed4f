package login

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

// longestHold bounds the pause that a token server may ask for, because nothing that needs a token goes on during it.
const longestHold = time.Hour

// NoAnswer is the error of a token server that could not be reached, or whose answer broke off.
type NoAnswer struct{ Err error }

// Error is the text of the cause.
func (e *NoAnswer) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *NoAnswer) Unwrap() error { return e.Err }

// A Refusal is an answer of a token server without a token. It leaves out the server's free text, which may hold anything.
type Refusal struct {
	Status  int       `json:"-"`
	Code    string    `json:"error"`       // as in RFC 6749, section 5.2
	Numbers []int     `json:"error_codes"` // by which Entra ID's manual lists its errors
	page    bool      // the answer is HTML, which no token server gives
	until   time.Time // the end of the pause that the server asks for; zero: none
}

// NewRefusal reads an answer without a token.
func NewRefusal(response *http.Response, body []byte, now time.Time) *Refusal {
	var answer struct {
		Refusal
		OktaCode string `json:"errorCode"`
	}
	body = bytes.TrimPrefix(body, []byte(byteOrderMark))
	_ = json.Unmarshal(body, &answer) // the status alone says something too
	r := &Refusal{Status: response.StatusCode, Code: cmp.Or(answer.Code, answer.OktaCode), Numbers: answer.Numbers, page: isPage(body)}
	pause, reset := backoff.Asked(response.Header.Get, now, longestHold)
	if r.Status == http.StatusTooManyRequests {
		pause = cmp.Or(pause, reset)
	}
	if pause > 0 {
		r.until = now.Add(pause)
	}
	return r
}

// Pause returns how much is left of the pause that a token server has asked for with an error, as by Retry-After.
func Pause(err error, now time.Time) time.Duration {
	if r, is := errors.AsType[*Refusal](err); is && r.until.After(now) {
		return r.until.Sub(now)
	}
	return 0
}

func isPage(body []byte) bool { return strings.HasPrefix(http.DetectContentType(body), "text/html") }

// Error names the status and the code.
func (r *Refusal) Error() string {
	text := fmt.Sprintf("it answers with status %d", r.Status)
	if r.Code != "" {
		text += fmt.Sprintf(" %.100q", r.Code)
	}
	if r.page {
		text += " and a web page"
	}
	if len(r.Numbers) > 0 {
		text += fmt.Sprintf(" (AADSTS%d)", r.Numbers[0])
	}
	if !r.until.IsZero() {
		text += ", and wants no request until " + r.until.UTC().Format(time.RFC3339)
	}
	return text
}

// claimsSuccess reports whether the status is that of an answer with a token. GitHub and Slack give their errors such a status.
func (r *Refusal) claimsSuccess() bool {
	return r.Status == http.StatusOK || r.Status == http.StatusCreated
}

// Passing reports whether the same request may get a token a moment later.
func Passing(err error) bool {
	if r, is := errors.AsType[*Refusal](err); is {
		return r.Status >= http.StatusInternalServerError || r.Status == http.StatusTooManyRequests || r.Status == http.StatusRequestTimeout
	}
	return errors.As(err, new(*NoAnswer))
}

// refusesClient reports whether the token server may not have accepted the client's credentials.
func refusesClient(err error) bool {
	r, is := errors.AsType[*Refusal](err)
	if !is || r.Code == "invalid_scope" || r.Code == "invalid_target" {
		return false
	}
	statuses := []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusUnprocessableEntity}
	return slices.Contains(statuses, r.Status) || r.claimsSuccess() && !r.page
}

// mayBeOfStyle reports whether another style may get a token. A server that misses a field of the form answers as its web framework does: with
// any status from 400 to 499, or with 500 if its code fails.
func mayBeOfStyle(err error) bool {
	r, is := errors.AsType[*Refusal](err)
	switch {
	case !is || r.Code == "invalid_scope" || r.Code == "invalid_target":
		return false
	case Passing(err):
		return r.Status == http.StatusInternalServerError
	}
	return r.Status >= http.StatusBadRequest || refusesClient(err)
}

// weight says how much a refusal tells beyond the style. A failure of the server weighs most, because it may have hit the right style.
func weight(err error) int {
	switch r, is := errors.AsType[*Refusal](err); {
	case !is:
		return 0
	case Passing(err):
		return 4
	case r.Code != "" && r.Code != "invalid_client":
		return 3
	case r.Code != "" || r.Status == http.StatusUnauthorized:
		return 2
	}
	return 1
}

func adviceFor(err error) string {
	r, is := errors.AsType[*Refusal](err)
	slow, _ := errors.AsType[net.Error](err)
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return ": name the authority of the token server's certificate in trust_cacerts, or its folder in the variable SSL_CERT_DIR"
	case strings.Contains(err.Error(), "remote error: tls:"): // package tls has no type for the alerts that it receives
		return ": check whether the token server wants a certificate, and that it accepts the one in client_cert"
	case errors.As(err, new(*NoAnswer)) && slow != nil && slow.Timeout():
		return ": check host and port in tokenUrl, that no firewall is in the way, and whether the worker needs HTTPS_PROXY"
	case !is || Passing(err):
		return ""
	case r.page:
		return ": check tokenUrl, which has to be the token endpoint and no page for people, and that no proxy or firewall answers in its place"
	case r.Code == "invalid_target":
		return ": check resource and audience, and that the client may ask for them"
	case r.Code == "invalid_request", r.Code == "" && r.Status == http.StatusUnprocessableEntity:
		return ": check scope and audience, whether resource or parameters are needed, and the log of the token server"
	case r.Status == http.StatusForbidden && r.Code != "invalid_client", r.Code == "invalid_scope":
		return ": check scope and audience, and that the client may ask for them"
	case refusesClient(err):
		return ": check clientId and the secret or assertion, and that the client may use the grant client_credentials"
	}
	return ": check tokenUrl"
}
