package sf

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/webclient"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file converts between values and the bodies of the HTTP ingress, in which texts and numbers
// are not Protobuf.

// checker returns a function of no application, with which a client applies the rules of declarations.
func checker(namespace string, t reflect.Type) *function {
	f := &function{builder: &builder{typeNames: map[statefun.TypeName]reflect.Type{}}}
	f.builder.Name, f.Type = namespace, t
	return f
}

// firstProblem leaves out the place, which a checker lacks.
func (f *function) firstProblem() error {
	if len(f.builder.problems) == 0 {
		return nil
	}
	return errors.New(strings.TrimLeft(f.builder.problems[0], ": "))
}

type clientTypes struct {
	namespace      string
	message, reply reflect.Type
}

// checkedClients has each clientTypes that is valid, because the check is slow.
var checkedClients sync.Map

var noReplyType = reflect.TypeFor[struct{}]()

func checkForClient(namespace string, message, reply reflect.Type) error {
	types := clientTypes{namespace, message, reply}
	if _, isValid := checkedClients.Load(types); isValid {
		return nil
	}
	f := checker(namespace, nil)
	f.checkMessage(message)
	if builtIn[message] != nil && message.Kind() == reflect.Struct {
		f.refuse("a client cannot send %s: for a webhook, use net/http", message)
	}
	if reply != noReplyType {
		f.checkMessage(reply)
	}
	err := f.firstProblem()
	if err == nil {
		checkedClients.Store(types, true)
	}
	return err
}

func isSimple(name statefun.TypeName) bool {
	return strings.HasPrefix(string(name), "io.statefun.types/")
}

func bodyOf[M any](namespace string, message M) (statefun.TypeName, []byte, error) {
	t := writeType[M](namespace)
	body, err := t.Encode(message)
	if isSimple(t.Name()) {
		body = fmt.Append(nil, message)
	}
	return t.Name(), body, err
}

func replyOf[R any](namespace string, got *webclient.Response) (reply R, err error) {
	t, v := reflect.TypeFor[R](), reflect.ValueOf(&reply).Elem()
	isAnswer := got.Type() == statefun.AnswerType.Name()
	switch whole, wantsWhole := any(&reply).(*Answer); {
	case isAnswer && wantsWhole:
		*whole = wholeAnswer(got)
	case isAnswer && t.Implements(reflect.TypeFor[withStatus]()) && len(got.Body) > 0:
		err = DecodeBody(namespace, got.Body, v)
	case got.Status >= http.StatusBadRequest:
		return reply, got.Fail(got.Reason(), "")
	case t == noReplyType:
	case isAnswer && got.Status == http.StatusNoContent:
		err = errors.New("the handler has no reply: give the client the reply type struct{}")
	case got.Type() != typeName(namespace, t):
		err = fmt.Errorf("it has the type %s, and not %s", got.Type(), typeName(namespace, t))
	default:
		err = DecodeBody(namespace, got.Body, v)
	}
	if err != nil {
		var none R
		return none, got.Fail("the answer cannot be read: "+err.Error(), "The message has taken effect", err)
	}
	return reply, nil
}

func wholeAnswer(got *webclient.Response) Answer {
	answer := Answer{Status: got.Status, Headers: map[string]string{}}
	for name, values := range got.Header {
		separator := ", "
		if name == "Set-Cookie" { // A cookie may have commas, so each has its line, as in a handler's Answer.
			separator = "\n"
		}
		answer.Headers[strings.ToLower(name)] = strings.Join(values, separator)
	}
	switch kind, _, _ := strings.Cut(got.Header.Get("Content-Type"), ";"); {
	case len(got.Body) == 0:
	case strings.HasSuffix(kind, "json"):
		answer.JSON = got.Body
	case strings.HasPrefix(kind, "text/"):
		answer.Text = string(got.Body)
	default:
		answer.Bytes = got.Body
	}
	return answer
}

// A readableField takes a state from the answer to a read.
type readableField struct {
	declaredState
	value reflect.Value
}

func (f readableField) fill(text []byte) error {
	f.value.SetZero()
	switch name := string(f.typename); {
	case f.isJSON:
		return f.decode(text, f.value)
	case isSimple(f.typename):
		return readJSON(text, f.value.Addr().Interface())
	case !strings.HasSuffix(name, "/bytes") && !strings.HasPrefix(name, "type.googleapis.com/"):
		return fmt.Errorf("a read does not give the exact bytes of the type %s", name)
	}
	var stored []byte
	if err := json.Unmarshal(text, &stored); err != nil {
		return err
	}
	return f.decode(stored, f.value)
}
