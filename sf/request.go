package sf

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/unread"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Request is a field that sends T as JSON to a [Service], as in `service:"bank" path:"charges"`.
// The tag method has another method than POST. With GET or HEAD, T is not sent.
//
// The worker makes the request after the commit, and repeats it if it fails. The function needs a
// handler that takes a [Response] of T, unless the field has the tag `answer:"false"`. A failed
// request is then a dead letter. T tells which field a Response belongs to, so each needs its own type.
type Request[T any] struct{ call *bound[serviceCall] }

type serviceCall struct {
	service, typename statefun.TypeName
	path, method      string
	wantsAnswer       bool
	codec
}

// RequestOptions are the parts of a request that are known only at run time.
type RequestOptions struct {
	// Key is the idempotency key, by which the service recognizes a repeated request. By default the worker
	// gives each request a new one, which all its attempts have. Where money moves, give the id of the
	// payment. Then a payment that arrives twice, or that the function sends again, counts once.
	//
	// A key stands for one request, so a charge and its refund need two. A key that the process has
	// recently sent to another path fails the call. With only another body, it fails a test.
	Key string
	// Path and Method replace those of the tag. The path follows the URL of the service, and may have a
	// query. Escape its parts with url.PathEscape and url.QueryEscape.
	Path, Method string
	// Headers are added to those of the service.
	Headers map[string]string
	// Body is sent in place of the JSON, unless it is nil. Give it a Content-Type in Headers.
	Body []byte
	// Share names requests that have one turn together, such as those of one tenant.
	Share string
}

// A Response is what has become of a [Request].
type Response[T any] struct {
	// Request is the value that was sent.
	Request T
	// Key is that of the RequestOptions. With it, the function can repeat a request whose outcome is unknown.
	Key string
	// Status is 0 if the service has not answered. Error then says why.
	Status int
	Error  string
	// Headers have lower-case names.
	Headers map[string]string
	Body    []byte
}

// OK reports whether the status is between 200 and 299.
func (r Response[T]) OK() bool { return r.Status/100 == 2 }

// Decode reads the body as JSON into the zero value that into points to, as a record is read: see [In].
func (r Response[T]) Decode(into any) error {
	if v := reflect.ValueOf(into); v.Kind() != reflect.Pointer || v.IsNil() {
		return fmt.Errorf("read the body of a response into %T: give Decode a pointer", into)
	}
	if err := readWholeJSON(r.Body, into); err != nil {
		return fmt.Errorf("read the body of a response with status %d: %w", r.Status, err)
	}
	return nil
}

// A requestTag comes back with the answer. Its Type chooses the handler.
type requestTag struct {
	Type    statefun.TypeName `json:"type"`
	Request json.RawMessage   `json:"request"`
	Key     string            `json:"key,omitempty"`
}

type responder func(ctx *Context, answer Answer, tag requestTag) error

var methods = []string{"", http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions}

// pathVariable matches the variables of routers and of package fmt: {id}, :id and %s. But %d0 is an escaped byte.
var pathVariable = regexp.MustCompile(`[{}]|(^|/):|%[sv]|%d($|[^[:xdigit:]])`)

func (request *Request[T]) bind(f *function, declared reflect.StructField) {
	f.checkTags(declared, "service", "path", "method", "answer")
	t, name, service, answer := reflect.TypeFor[T](), f.nameOf(declared.Name), f.tag(declared, "service"), declared.Tag.Get("answer")
	c := serviceCall{f.builder.qualified(service), typeName(f.builder.Name, t), declared.Tag.Get("path"), declared.Tag.Get("method"), answer != "false", jsonCodec(t)}
	if c.wantsAnswer { // The value comes back in the Response.
		c.codec = ownJSONCodec(t)
	}
	f.shareSentKeys()
	request.call, f.builder.used[c.service] = &bound[serviceCall]{f, c}, true
	switch {
	case service != "" && !f.builder.hasService(service):
		f.refuse("%s calls %s, which is no service of the application: add it with sf.Service", name, service)
	case !slices.Contains(methods, c.method):
		f.refuse("%s has the method %q: write one of %s", name, c.method, methods[1:])
	case !slices.Contains([]string{"", "true", "false"}, answer):
		f.refuse("%s has the tag answer:%q: write `answer:\"false\"`, or leave it out", name, answer)
	case pathVariable.MatchString(c.path):
		f.refuse("the path %q of %s would be sent as it is written: give SendWith a Path with the values", c.path, name)
	case isProto(t):
		f.refuse("%s sends JSON, so it needs a struct: to send a Protobuf message, give SendWith its bytes as Body", name)
	}
	for i := range declared.Index[0] {
		if other := f.Type.Field(i); other.Type == declared.Type && c.wantsAnswer && other.Tag.Get("answer") != "false" {
			f.refuse("%s and %s both send %s, so one handler would get the responses of both: give each its own type, as with `type %[2]s %[4]s`",
				f.nameOf(other.Name), declared.Name, t, t.Name())
		}
	}
	if c.wantsAnswer {
		Response[T]{}.acceptIn(f, name+", which lacks the tag `answer:\"false\"`,")
	} else if !isProto(t) {
		f.checkJSON(t, ofOutput)
	}
}

// acceptIn lets a function take the answers to requests of the type T.
func (Response[T]) acceptIn(f *function, sender string) {
	f.checkSent(reflect.TypeFor[T]())
	h := f.use(sender, reflect.TypeFor[Response[T]]())
	if h == nil {
		return
	}
	f.refuseReply(h, "a service")
	if f.responses == nil {
		f.responses, f.routes[statefun.AnswerType.Name()] = map[statefun.TypeName]responder{}, f.respond
	}
	call := callOf[Response[T]](f, h)
	f.responses[typeName(f.builder.Name, reflect.TypeFor[T]())] = func(ctx *Context, a Answer, tag requestTag) error {
		response := Response[T]{Key: tag.Key, Status: a.Status, Error: a.Error, Headers: a.Headers, Body: slices.Concat([]byte(a.JSON), []byte(a.Text), a.Bytes)}
		if err := unread.Unmarshal(tag.Request, &response.Request); err != nil {
			return ctx.fail(fmt.Errorf("read the request that has come back to %s: %w", h.name, err))
		}
		return call(ctx, response)
	}
}

// Send has the worker make a request. The worker chooses its idempotency key: see [RequestOptions].
func (request Request[T]) Send(ctx *Context, value T) { request.SendWith(ctx, value, RequestOptions{}) }

// SendWith is Send with a key, a path, a method, headers or a body that the tag cannot have.
func (request Request[T]) SendWith(ctx *Context, value T, options RequestOptions) {
	c := request.call.in(ctx)
	text, err := c.encode(reflect.ValueOf(&value).Elem())
	if err != nil {
		_ = ctx.fail(fmt.Errorf("send a request to %s: %w", c.service, err))
		return
	}
	r := statefun.Request{
		Key: options.Key, Path: cmp.Or(options.Path, c.path), Method: cmp.Or(options.Method, c.method),
		Headers: options.Headers, Bytes: options.Body, Share: options.Share,
	}
	if options.Body == nil && r.Method != http.MethodGet && r.Method != http.MethodHead {
		r.JSON = json.RawMessage(text)
	}
	if r.Key != "" {
		ctx.checkKey(c.service, r, slices.Concat(text, options.Body))
	}
	if c.wantsAnswer {
		r.Tag = requestTag{c.typename, text, options.Key}
	} else {
		r.Answer = new(false)
	}
	ctx.sdk.Egress(c.service, requestType().Of(r))
}

// requestType refuses a key, a path or a header that JSON would change.
var requestType = sync.OnceValue(func() statefun.Type[statefun.Request] {
	return statefun.NewType[statefun.Request](statefun.RequestType.Name(), typedCodec[statefun.Request]{jsonCodec(reflect.TypeFor[statefun.Request]())})
})

func (f *function) respond(ctx *Context, m statefun.Message) error {
	answer, err := statefun.AnswerType.From(m)
	if err != nil {
		return err
	}
	var tag requestTag
	if json.Unmarshal(answer.Tag, &tag) != nil || f.responses[tag.Type] == nil {
		return unknownType("the answer to a request of the type "+string(tag.Type), slices.Sorted(maps.Keys(f.responses)))
	}
	return f.responses[tag.Type](ctx, answer, tag)
}
