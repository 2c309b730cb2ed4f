package sftest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// A Call is the request of a web client, with what the client has got so far.
type Call struct {
	// Status is 202 while the function has not answered.
	Status int
	// Headers are those that the function has set.
	Headers map[string]string
	Body    []byte

	kit        *Kit
	isAnswered bool
	isRefused  bool
}

// Post sends a message as a web client does. The function may answer later.
//
// The message has the type of an sf.Web of the function, or is a json.RawMessage, which is read as
// the type of the first one. A header or a parameter that sf.Web does not list fails the test,
// because a worker would drop it.
func (k *Kit) Post(function, id string, message any, headers ...sf.Header) *Call {
	k.t.Helper()
	f := k.function(function)
	if len(f.Web.Types) == 0 || message == nil {
		k.fatalf("web clients cannot send %T to %s: add sf.Web to the function", message, f.Name)
	}
	c := &Call{Status: http.StatusAccepted, kit: k}
	var v statefun.TypedValue
	switch given := message.(type) {
	case json.RawMessage:
		if !json.Valid(given) {
			c.refuse(errors.New("the body is no JSON"))
			return c
		}
		v = statefun.Encoded(f.Web.Types[0], given)
	case sf.WebRequest:
		v, headers = statefun.WebRequestType.Of(k.passing(f, given, headers)), nil
	default:
		v = k.app.Encode(message)
	}
	for _, h := range headers {
		if !webnames.HeaderPasses(f.Web.Headers, h.Key) {
			k.refuseUnlisted(f, "Headers", h.Key)
		}
		v = v.WithHeaders(sf.Header{Key: strings.ToLower(h.Key), Value: h.Value})
	}
	argument := k.identified(v, k.Now())
	var m statefun.Message
	k.must(m.UnmarshalBinary(argument))
	if !slices.Contains(f.Web.Types, m.Type()) {
		k.fatalf("web clients cannot send %s to %s, only %s: add sf.Web[%T]", m.Type(), f.Name, f.Web.Types, message)
	}
	client := protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: strconv.Itoa(len(k.calls))}, ID: id}
	k.calls = append(k.calls, c)
	k.deliver(statefuntest.WireMessage{Caller: &client, Target: wireAddress(f.Name.At(id)), Argument: argument})
	return c
}

// passing returns a request as a worker passes it on.
func (k *Kit) passing(f *plan.Function, r sf.WebRequest, headers []sf.Header) statefun.WebRequest {
	k.t.Helper()
	passed := statefun.WebRequest{Method: cmp.Or(r.Method, http.MethodPost), Headers: map[string]string{}, Query: r.Query, Body: r.Body}
	for _, h := range headers {
		if !strings.EqualFold(h.Key, "Content-Type") && !webnames.HeaderPasses(f.Web.Headers, h.Key) {
			k.refuseUnlisted(f, "Headers", h.Key)
		}
		passed.Headers[strings.ToLower(h.Key)] = string(h.Value)
	}
	for pair := range strings.SplitSeq(r.Query, "&") {
		written, _, _ := strings.Cut(pair, "=")
		if name, err := url.QueryUnescape(written); pair != "" && (err != nil || !webnames.ParameterPasses(f.Web.Query, name)) {
			k.refuseUnlisted(f, "Query", written)
		}
	}
	return passed
}

func (k *Kit) refuseUnlisted(f *plan.Function, list, name string) {
	k.t.Helper()
	k.fatalf("%s would not reach %s: list it in the %s of sf.Web, or leave it out of the test", name, f.Name, list)
}

// callOf returns nil for an address that is no web client.
func (k *Kit) callOf(client sf.Address) *Call {
	number, isWeb := strings.CutPrefix(string(client.Type), protocol.HTTPNamespace+"/")
	if i, err := strconv.Atoi(number); isWeb && err == nil && i >= 0 && i < len(k.calls) {
		return k.calls[i]
	}
	return nil
}

// refuse reports whether there is a client, which then gets status 400.
func (c *Call) refuse(reason error) bool {
	if c != nil {
		c.isAnswered, c.isRefused, c.Status, c.Body = true, true, http.StatusBadRequest, fmt.Append(nil, reason)
	}
	return c != nil
}

// answer takes the first reply, as a worker does.
func (c *Call) answer(m statefun.Message) {
	if c.isAnswered {
		return
	}
	c.isAnswered, c.Status, c.Body = true, http.StatusOK, m.Bytes()
	if a, err := statefun.AnswerType.From(m); err == nil {
		c.Status, c.Headers, c.Body = cmp.Or(a.Status, http.StatusOK), a.Headers, slices.Concat([]byte(a.JSON), []byte(a.Text), a.Bytes)
	}
	for _, simple := range []any{new(string), new(int64), new(float64), new(bool)} {
		if c.kit.app.Decode(m, simple) == nil {
			c.Body = fmt.Append(nil, reflect.ValueOf(simple).Elem())
		}
	}
}

// ReplyOf returns the reply that a web client has got, and the status, which is 202 while the client
// waits. The reply is zero if there is no body, or if the body is the worker's reason for a refusal.
func ReplyOf[R any](c *Call) (reply R, status int) {
	c.kit.t.Helper()
	if len(c.Body) == 0 || c.isRefused {
		return reply, c.Status
	}
	if err := decodeValue(c.Body, &reply, false); err != nil {
		c.kit.fatalf("read the answer %.200q with status %d as %T: %v", c.Body, c.Status, reply, err)
	}
	return reply, c.Status
}

// Read reads the states of an address that have the option read, as a web client does. The body is a
// JSON object with those that have a value. The status is 404 if none has.
func (k *Kit) Read(function, id string) *Call {
	k.t.Helper()
	f, values := k.function(function), map[string]any{}
	if len(f.Read) == 0 {
		k.fatalf("web clients cannot read %s: give a state the option read", f.Name)
	}
	for _, state := range f.Read {
		value, err := state.Value(k.lookup(f, id))
		k.must(err)
		if value != nil {
			values[state.Name] = value
		}
	}
	if len(values) == 0 {
		return &Call{Status: http.StatusNotFound, kit: k}
	}
	body, err := json.Marshal(values)
	k.must(err)
	return &Call{Status: http.StatusOK, Body: body, kit: k}
}
