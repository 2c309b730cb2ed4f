package sftest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// A Request is a request of a function to a service.
type Request struct {
	From         sf.Address
	Method, Path string
	// Key is the idempotency key, as the function has given it.
	Key string
	// Headers are those that the function has set.
	Headers map[string]string
	Body    []byte

	kit         *Kit
	service     statefun.TypeName
	tag         json.RawMessage
	wantsAnswer bool
	isReturned  bool
	isAnswered  bool
}

func (k *Kit) takeRequest(from protocol.Address, service statefun.TypeName, m statefun.Message) {
	var sent struct {
		statefun.Request
		JSON json.RawMessage `json:"json"` // Unlike any, it keeps large numbers.
		Tag  json.RawMessage `json:"tag"`
	}
	k.must(json.Unmarshal(m.Bytes(), &sent))
	k.requests = append(k.requests, &Request{
		From: addressOf(from), Method: cmp.Or(sent.Method, http.MethodPost), Path: sent.Path, Key: sent.Key, Headers: sent.Headers,
		Body: slices.Concat([]byte(sent.JSON), sent.Bytes), kit: k, service: service, tag: sent.Tag, wantsAnswer: sent.Answer == nil || *sent.Answer,
	})
}

// Requests returns the requests to a service since the last look. Each waits for [Request.Respond] or [Request.Fail].
//
// As with a worker, an address makes only PerAddress requests at once, by default one, and its further
// ones come after the answer. A request with the tag `answer:"false"` holds none back.
func (k *Kit) Requests(service string) (requests []*Request) {
	k.t.Helper()
	id := statefun.TypeName(k.app.Name + "/" + service)
	i := slices.IndexFunc(k.app.Services, func(s plan.Service) bool { return s.ID == id })
	if i < 0 {
		k.fatalf("the application has no service %q", service)
	}
	k.requests = slices.DeleteFunc(k.requests, func(r *Request) bool { return r.isAnswered || r.isReturned && !r.wantsAnswer })
	open, held := map[sf.Address]int{}, 0
	for _, r := range k.requests {
		switch {
		case r.service != id:
			continue
		case r.isReturned:
		case open[r.From] >= max(k.app.Services[i].PerAddress, 1):
			held++
		default:
			r.isReturned, requests = true, append(requests, r)
		}
		if r.wantsAnswer {
			open[r.From]++
		}
	}
	if held > 0 {
		k.t.Logf("sftest: requests to %s that wait for the answer to an earlier one of their address (see PerAddress of sf.Service): %d", service, held)
	}
	return requests
}

// Respond plays the service's last answer, after all attempts of the worker. The body is nil, a
// string, []byte, or a value that is written as JSON.
func (r *Request) Respond(status int, body any, headers ...sf.Header) {
	r.kit.t.Helper()
	if status < 200 || status > 599 {
		r.kit.fatalf("%d is no status of an answer: for a service that does not answer, call Fail", status)
	}
	answer := sf.Answer{Status: status, Headers: map[string]string{}}
	for _, h := range headers {
		answer.Headers[strings.ToLower(h.Key)] = string(h.Value)
	}
	switch given := body.(type) {
	case nil:
	case string:
		answer.Bytes = []byte(given)
	case []byte:
		answer.Bytes = given
	default:
		var err error
		answer.JSON, err = json.Marshal(body)
		r.kit.must(err)
	}
	r.finish(answer)
}

// Fail plays a service that has not answered any attempt. The function gets status 0 with the reason.
func (r *Request) Fail(reason string) {
	r.kit.t.Helper()
	r.finish(sf.Answer{Error: cmp.Or(reason, "the service has not answered")})
}

func (r *Request) finish(answer sf.Answer) {
	k := r.kit
	k.t.Helper()
	if r.isAnswered {
		k.fatalf("the request %s %s of %s has been answered already", r.Method, r.Path, r.From)
	}
	r.isAnswered, answer.Tag = true, r.tag
	switch {
	case r.wantsAnswer:
		k.deliver(statefuntest.WireMessage{Target: wireAddress(r.From), Argument: k.identified(statefun.AnswerType.Of(answer), k.Now())})
	case answer.Status/100 != 2:
		reason := fmt.Sprintf("%s %s of %s: %s", r.Method, r.Path, r.service, cmp.Or(answer.Error, fmt.Sprint("status ", answer.Status)))
		k.deadLetters = append(k.deadLetters, DeadLetter{Key: r.Key, Reason: reason})
	}
}

// otherProgram is the sender of the messages of Send.
const otherProgram = "sftest/program"

// Send sends a message as a function of another program does, such as one that sf.From declares, or
// the reply to an sf.Ask of sf.Remote. A reply to it goes to the function sftest/program: see [Sent].
func (k *Kit) Send(function, id string, message any) {
	k.t.Helper()
	if message == nil {
		k.fatalf("nil is no message")
	}
	sender := wireAddress(statefun.TypeName(otherProgram).At(id))
	k.deliver(statefuntest.WireMessage{Caller: &sender, Target: wireAddress(k.function(function).Name.At(id)), Argument: k.identified(k.app.Encode(message), k.Now())})
}

// A Message is one that a function has sent to another program.
type Message[M any] struct {
	From, To sf.Address
	Value    M
}

// Sent returns the messages of the type M that a function of another program, such as bank/card, has
// got since the last look.
func Sent[M any](k *Kit, function string) (messages []Message[M]) {
	k.t.Helper()
	to := statefun.TypeName(function)
	isRemote := !strings.HasPrefix(function, k.app.Name+"/")
	if to != otherProgram && (!isRemote || !slices.ContainsFunc(k.app.Functions, func(f *plan.Function) bool { return slices.Contains(f.Sends, to) })) {
		k.fatalf("%q is no function of another program to which the application sends", function)
	}
	k.sent = slices.DeleteFunc(k.sent, func(s statefuntest.Sent) bool {
		m := Message[M]{From: s.From, To: s.To}
		isTaken := s.To.Type == to && k.app.Decode(s.Message, &m.Value) == nil
		if isTaken {
			messages = append(messages, m)
		}
		return isTaken
	})
	return messages
}
