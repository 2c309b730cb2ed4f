package httpin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
)

const (
	// maxAnswerHeaders bounds the headers of a function's answer, so that a worker that has forwarded the request can read them.
	maxAnswerHeaders = 256 << 10
)

// reply is what a client gets.
type reply struct {
	outcome string // as metrics have it
	status  int
	header  http.Header
	body    []byte

	// reason is why an attempt was refused, without what the refusal concludes from that: its maker knows of one attempt only.
	reason string
	// byFunction says that the function has called the message invalid. The outcome is the same as for a request that cannot be read.
	byFunction bool

	// These are set if the body goes on at another worker.
	rest    io.ReadCloser
	length  int64  // of the whole body; -1: it is not known
	written func() // ends the request to that worker
}

func (r *reply) write(w http.ResponseWriter) {
	for name, values := range r.header {
		w.Header()[name] = values
	}
	length := int64(len(r.body))
	if r.rest != nil {
		defer r.written()
		defer r.rest.Close()
		length = r.length
	}
	if length > 0 && r.status != http.StatusNoContent && r.status != http.StatusNotModified { // by which every client can tell an answer that breaks off
		w.Header().Set("Content-Length", strconv.FormatInt(length, 10))
	}
	w.WriteHeader(r.status)
	if _, err := w.Write(r.body); err != nil || r.rest == nil { // if the client has gone it asks again
		return
	}
	if _, err := io.Copy(w, r.rest); err != nil {
		panic(http.ErrAbortHandler) // net/http's way to break the connection, so that a part is not taken for the whole
	}
}

// answerOf is what the client gets for a request that is committed.
func (e *exchange) answerOf(r *web.Request) *reply {
	switch r.Status {
	case web.Taken:
		return &reply{outcome: outcomeTaken, status: http.StatusNoContent}
	case web.GivenUp:
		if len(r.Value) > 0 {
			return invalidMessage(e.to.Type.String(), string(r.Value))
		}
		return fault(outcomeGivenUp, http.StatusBadGateway,
			fmt.Sprintf("function %s could not process the message, which is not retried unless an operator replays it", e.to.Type))
	case web.Answered:
	default:
		return fault(outcomeInvalidAnswer, http.StatusBadGateway, "the answer was written by a newer version of the worker: ask a worker of that version")
	}
	if r.Type != httpout.AnswerType {
		return valueAnswer(r.Type, r.Value)
	}
	answer, err := functionAnswer(r.Value)
	if err != nil {
		log := e.server.service.log.With("function", e.to.Type.String(), "request", e.number)
		log.Warn("a function has answered a web client with something that is no answer", "error", err)
		return fault(outcomeInvalidAnswer, http.StatusBadGateway, fmt.Sprintf("function %s has answered with a malformed %s: %v", e.to.Type, httpout.AnswerType, err))
	}
	return answer
}

// deniesSender reports whether a function has answered a request with 401 or 403.
func deniesSender(r *web.Request) bool {
	var a struct{ Status int }
	return r.Type == httpout.AnswerType && json.Unmarshal(r.Value, &a) == nil && (a.Status == http.StatusUnauthorized || a.Status == http.StatusForbidden)
}

// valueAnswer has a value as its body.
func valueAnswer(typename string, value []byte) *reply {
	kind := "application/octet-stream"
	switch {
	case values.IsWrapped(typename):
		if text, err := values.Decode(typename, value); err == nil {
			if typename != values.String && isNotFinite(text) {
				text = strconv.Quote(text)
			}
			value, kind = []byte(text), "application/json"
		}
		if typename == values.String {
			kind = "text/plain; charset=utf-8"
		}
	case utf8.Valid(value) && json.Valid(value):
		kind = "application/json"
	}
	return &reply{outcome: outcomeAnswered, status: http.StatusOK, header: http.Header{"Content-Type": {kind}}, body: value}
}

// isNotFinite reports whether the text of a number is one that JSON can only hold in quotes.
func isNotFinite(number string) bool { return number == "NaN" || strings.HasSuffix(number, "Inf") }

// functionAnswer reads the JSON of an answer that has status, headers and body. It may also be one that a service has given to the function.
func functionAnswer(value []byte) (*reply, error) {
	a := httpout.Answer{Status: http.StatusOK}
	if err := json.Unmarshal(value, &a); err != nil {
		return nil, fmt.Errorf("read its JSON: %w", err)
	}
	switch {
	case a.Error != "":
		return fault(outcomeAnswered, http.StatusBadGateway, "a service that the function has asked gave no answer: "+a.Error), nil
	case a.Status < 200 || a.Status > 599:
		return nil, fmt.Errorf("its status is %d, want 200 to 599", a.Status)
	}
	if string(a.JSON) == "null" && (a.Text != "" || len(a.Base64) > 0) { // as many languages write what is not there
		a.JSON = nil
	}
	r := &reply{outcome: outcomeAnswered, status: a.Status, header: http.Header{}}
	for kind, body := range map[string][]byte{"application/json": a.JSON, "text/plain; charset=utf-8": []byte(a.Text), "application/octet-stream": a.Base64} {
		if len(body) == 0 {
			continue
		}
		if r.body != nil {
			return nil, errors.New("it has several bodies: leave all but one of json, text and base64 out")
		}
		r.body = body
		r.header.Set("Content-Type", kind)
	}
	headers, err := answerHeaders(a.Headers)
	maps.Copy(r.header, headers)
	return r, err
}

// headerName is a token of RFC 9110.
var headerName = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$")

// answerHeaders checks the headers of a function's answer. net/http would drop or change some that HTTP does not allow, and send others as they are.
func answerHeaders(given map[string]string) (http.Header, error) {
	headers, size := http.Header{}, 0
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if isOfConnection(name) {
			continue
		}
		key, values := http.CanonicalHeaderKey(name), []string{given[name]}
		if key == "Set-Cookie" { // a comma is part of a cookie's date, so each cookie has a line
			values = strings.Split(given[name], "\n")
		}
		size += len(values)*(len(name)+len(": \r\n")) + len(given[name])
		switch {
		case !headerName.MatchString(name):
			return nil, fmt.Errorf("%.100q is not the name of a header: use letters, digits and dashes", name)
		case slices.ContainsFunc(values, hasControl):
			return nil, fmt.Errorf("the value of header %.100q has a control character: leave it out, or encode the value", name)
		case headers[key] != nil:
			return nil, fmt.Errorf("header %.100q is there twice, and case makes no difference: leave one out", name)
		case size > maxAnswerHeaders:
			return nil, fmt.Errorf("its headers have more than %d bytes: put long values into the body", maxAnswerHeaders)
		}
		headers[key] = values
	}
	return headers, nil
}

func hasControl(value string) bool {
	return strings.ContainsFunc(value, func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f })
}

// isOfConnection reports whether a header is about a connection or how a body is sent on it, so that it is wrong on another one. A body keeps its
// Content-Encoding: nobody here unpacks it.
func isOfConnection(name string) bool {
	switch strings.ToLower(name) {
	case "connection", "keep-alive", "proxy-connection", "proxy-authenticate", "proxy-authorization", "te", "trailer", "transfer-encoding", "upgrade",
		"content-length", "date", strings.ToLower(outcomeHeader), strings.ToLower(forwardedHeader):
		return true
	}
	return false
}
