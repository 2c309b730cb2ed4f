package protocol

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
)

// A Generation is the request-reply protocol that a function speaks. The version of its module says which: the bytes do not, because each
// protocol reads the other's messages as empty ones, without an error.
//
// Inside the worker every value is a TypedValue. A Generation translates the request where it leaves and the answer where it comes in, so
// rows, mailbox, routing and output know nothing of generations, and functions of both can send messages to each other. An Any becomes a
// TypedValue with its type URL as the name. On the way to a 2.x function, headers are lost, and so is the difference between no value and an
// empty one: an Any has no place for them.
type Generation uint8

const (
	// Generation3 is the protocol of StateFun 3.x, also of an endpoint that says nothing.
	Generation3 Generation = iota
	// Generation2 is the protocol of StateFun 2.x, the "polyglot" messages: values are google.protobuf.Any, the
	// states are declared in the module, and nothing can be cancelled.
	Generation2
)

// String returns the versions of StateFun that speak it.
func (g Generation) String() string {
	if g == Generation2 {
		return "2.x"
	}
	return "3.x"
}

// AppendRequest appends a whole request: one batch of encoded Invocations for target with its states. It fails for an
// Invocation that is not one; nothing is appended then.
func (g Generation) AppendRequest(dst []byte, target Address, states []StateValue, invocations [][]byte) ([]byte, error) {
	if g == Generation2 {
		return appendPolyglotRequest(dst, target, states, invocations)
	}
	return AppendToFunction(dst, target, states, invocations), nil
}

// ParseAnswer reads the answer of a function of this generation, by the rules of the function ParseAnswer.
func (g Generation) ParseAnswer(body []byte) (a Answer, err error) {
	if err = ParseAnswerInto(&a, g, body); err != nil {
		return Answer{}, err
	}
	return a, nil
}

// ErrAnswer is in the chain of the error for an answer that is refused.
var ErrAnswer = errors.New("parse answer")

// ParseAnswerInto is Generation.ParseAnswer that uses the lists of an empty answer again. After an error the answer is empty.
func ParseAnswerInto(a *Answer, g Generation, body []byte) error {
	err := g.parseAnswer(a, body)
	if err == nil {
		return nil
	}
	ResetAnswer(a)
	if inner, is := unbase64(body); is && g.parseAnswer(&Answer{}, inner) == nil {
		err = errBase64
	}
	return fmt.Errorf("%w: %w", ErrAnswer, err)
}

// errBase64 names what API gateways do that take every answer for text.
var errBase64 = errors.New("it is in base64: a gateway in front of the function treats it as text; let it pass application/octet-stream as a binary media type")

// unbase64 decodes a body that is base64 as a whole.
func unbase64(body []byte) (decoded []byte, is bool) {
	text := bytes.Trim(body, "\" \t\r\n")
	decoded = make([]byte, base64.StdEncoding.DecodedLen(len(text)))
	n, err := base64.StdEncoding.Decode(decoded, text)
	return decoded[:n], err == nil && n > 0
}

// parts read the elements of an answer's lists.
type parts struct {
	mutation func([]byte, *Mutation) error
	message  func([]byte, *Message) error
	delayed  func([]byte, *DelayedMessage) error
	egress   func([]byte, *EgressMessage) error
}

var generations = [...]parts{
	Generation3: {parseMutation, parseMessage, parseDelayed, parseEgressMessage},
	Generation2: {parsePolyglotMutation, parsePolyglotMessage, parsePolyglotDelayed, parsePolyglotEgressMessage},
}
