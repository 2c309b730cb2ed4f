package sf

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/webclient"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Client lets another program send messages M to a function that has a [Web] of M, and get its
// replies R. R is struct{} for a handler without a reply. The function may be one in Python. A Client
// is a plain value, which many goroutines may use. It is not for handlers, which have [To] and [Ask].
//
// Each method repeats its request until the outcome is known or the context ends. Without a deadline,
// it ends after 30 seconds. All attempts have one idempotency key, so the function gets the message
// once, as long as the deadline is nearer than the keepAnswers of the HTTP ingress.
//
// All errors are a [*ClientError].
type Client[M, R any] struct {
	// URL is that of the workers' HTTP ingress or of their load balancer, such as http://shop:8080.
	URL string
	// Function has the names of the application and of the function, such as shop/order.
	Function string
	// Token is a token of web clients, if the ingress needs one.
	Token string
	// HTTP may be a client with certificates or a proxy. No redirect is followed.
	HTTP *http.Client
}

// CallOptions are the optional parts of a [Client]'s message.
type CallOptions struct {
	// Key is the idempotency key, which is random by default. A message that is sent again with its key
	// counts once, and gets its first answer. Give the Key of a [ClientError], or an id from your own
	// data, which also outlives a crash of the program.
	Key string
	// Headers reach the function if its [Web] lists them.
	Headers map[string]string
}

// A ClientError says why a [Client] has no result. With [errors.Is], it also says what has become of the
// message: see [ErrRefused]. If it is none of those errors, the function has answered with a status
// from 400, an answer cannot be read or fetched, or the worker does not know the function.
//
// Its field Reason has the words of the worker or the function, without the address and the advice.
// Status is the HTTP status, if an answer has decided the outcome. Key is the idempotency key, with
// which the message can be sent again.
type ClientError = webclient.ClientError

// These errors say what has become of a [Client]'s message.
var (
	// ErrRefused means that this request has no effect, as after [Invalid] or with a wrong token.
	ErrRefused = webclient.ErrRefused
	// ErrUnavailable means that the request has no effect, because no worker has taken it in time.
	ErrUnavailable = webclient.ErrUnavailable
	// ErrPending means that the message is committed, and its answer has not come in time. For the
	// answer, send it again with the Key of the error.
	ErrPending = webclient.ErrPending
	// ErrOutcomeUnknown means that the message may have been accepted. Send it again with the Key of the error.
	ErrOutcomeUnknown = webclient.ErrOutcomeUnknown
)

// Call sends a message to the address with that id, and waits for the reply. If R is [Answer], or has
// a method HTTPStatus, a reply with any status is no error.
func (c Client[M, R]) Call(ctx context.Context, id string, message M) (R, error) {
	return c.CallWith(ctx, id, message, CallOptions{})
}

// CallWith is Call with a key or headers.
func (c Client[M, R]) CallWith(ctx context.Context, id string, message M, options CallOptions) (reply R, err error) {
	exchange, err := c.message(ctx, id, message, options)
	if err != nil {
		return reply, err
	}
	got, err := exchange.Do(ctx)
	if err != nil {
		return reply, err
	}
	return replyOf[R](c.namespace(), got)
}

// Send returns as soon as the message is committed, also while the function is down. So it does not
// tell whether the function takes the message.
func (c Client[M, R]) Send(ctx context.Context, id string, message M) error {
	return c.SendWith(ctx, id, message, CallOptions{})
}

// SendWith is Send with a key or headers.
func (c Client[M, R]) SendWith(ctx context.Context, id string, message M, options CallOptions) error {
	exchange, err := c.message(ctx, id, message, options)
	if err == nil {
		exchange.NoAnswer = true
		_, err = exchange.Do(ctx)
	}
	return err
}

func (c Client[M, R]) namespace() string {
	return c.Function[:max(strings.LastIndex(c.Function, "/"), 0)]
}

func (c Client[M, R]) exchange(id, purpose string) webclient.Exchange {
	return webclient.Exchange{URL: c.URL, Token: c.Token, HTTP: c.HTTP, Function: statefun.TypeName(c.Function), ID: id, Purpose: purpose}
}

// message checks both types before the message can have an effect.
func (c Client[M, R]) message(ctx context.Context, id string, message M, options CallOptions) (webclient.Exchange, error) {
	if handler, is := ctx.Value(handlerKey{}).(*Context); is && options.Key == "" {
		return webclient.Exchange{}, handler.failAtMistake("uses an sf.Client without a Key, so a repeated call would send the message twice: " +
			"use sf.To or sf.Ask, or make a Key of ctx.MessageID()")
	}
	e, namespace := c.exchange(id, "function"), c.namespace()
	e.Type, e.Key, e.Headers = statefun.TypeName(reflect.TypeFor[M]().String()), options.Key, options.Headers
	if namespace == "" {
		return e, nil // Do refuses the name.
	}
	err := checkForClient(namespace, reflect.TypeFor[M](), reflect.TypeFor[R]())
	if err == nil {
		e.Type, e.Body, err = bodyOf(namespace, message)
	}
	if err != nil {
		return e, e.Refuse(err)
	}
	return e, nil
}

// Read fills a struct with the committed states of an address, without a call of the function. It
// reports whether any state that clients may read has a value.
//
// Into points to the function's struct, or to one with some of its fields and their tags. Read sets the
// fields whose tag has the option read. A field whose state has no value stays as it is.
func (c Client[M, R]) Read(ctx context.Context, id string, into any) (found bool, err error) {
	exchange := c.exchange(id, "read")
	fields, err := readableFields(c.namespace(), into)
	if err != nil {
		return false, exchange.Refuse(err)
	}
	got, err := exchange.Do(ctx)
	if err != nil {
		return false, err
	}
	var states map[string]json.RawMessage
	found = got.Status == http.StatusOK
	if found {
		if err := json.Unmarshal(got.Body, &states); err != nil {
			return false, got.Fail("the answer cannot be read: "+err.Error(), "Check that the URL leads to the HTTP ingress", err)
		}
	}
	for _, f := range fields {
		if got.Hides(f.name) {
			return false, got.Fail("the worker's module does not let clients read the state "+f.name, "Deploy the workers before this program")
		}
		if text, has := states[f.name]; has {
			if err := f.fill(text); err != nil {
				return false, got.Fail(fmt.Sprintf("the state %s cannot be read: %v", f.name, err), "", err)
			}
		}
	}
	return found, nil
}

var errNothingToRead = errors.New("give Read a pointer to a struct that has a field with a tag such as `state:\"step,read\"`")

func readableFields(namespace string, into any) (fields []readableField, err error) {
	v := reflect.ValueOf(into)
	if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
		return nil, errNothingToRead
	}
	f := checker(namespace, v.Elem().Type())
	for declared, value := range v.Elem().Fields() {
		switch {
		case !slices.Contains(strings.Split(declared.Tag.Get("state"), ",")[1:], "read"):
		case !declared.IsExported() || asOwnField(declared.Type):
			f.refuse("Read cannot set %s: give it a struct in which this state is a plain, exported field", f.nameOf(declared.Name))
		default:
			fields = append(fields, readableField{f.declareState(declared, declared.Type), value})
		}
	}
	if err := f.firstProblem(); err != nil || len(fields) > 0 {
		return fields, err
	}
	return nil, errNothingToRead
}
