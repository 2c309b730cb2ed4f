package sf

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A host lends package workflow the rules of this package for inputs, tags, types and dependencies.
// plan.Host has the comments on its methods.
//
// Inputs and senders look for handlers. So a workflow has one for each message that it takes, although
// its engine gets the messages, and never calls these handlers.
type host struct{ f *function }

// stateless are the inputs that decide how a function is called.
type stateless interface{ isStateless() }

func (Windows[M, V]) isStateless() {}
func (Batch[M]) isStateless()      {}

// App implements plan.Host.
func (h host) App() *plan.App { return &h.f.builder.App }

// Declared implements plan.Host.
func (h host) Declared() *plan.Function { return &h.f.Function }

// Prototype implements plan.Host.
func (h host) Prototype() reflect.Value { return h.f.prototype }

// Refuse implements plan.Host.
func (h host) Refuse(place, format string, args ...any) {
	if place == "" {
		place = h.f.Place
	}
	h.f.builder.refuse(place+": "+string(h.f.Name), format, args...)
}

// CheckTags implements plan.Host.
func (h host) CheckTags(field reflect.StructField, known ...string) { h.f.checkTags(field, known...) }

// Tag implements plan.Host.
func (h host) Tag(field reflect.StructField, key string) string { return h.f.tag(field, key) }

// ParseDuration implements plan.Host.
func (host) ParseDuration(text string) (time.Duration, bool) { return parseDuration(text) }

// IsOwnField implements plan.Host.
func (host) IsOwnField(t reflect.Type) bool { return holdsOwnField(t) }

// ChangedField implements plan.Host.
func (h host) ChangedField(a, b reflect.Value) string {
	for i := range a.NumField() {
		if !isSame(a.Field(i), b.Field(i)) {
			return h.f.nameOf(a.Type().Field(i).Name)
		}
	}
	return ""
}

// BindShared implements plan.Host.
func (h host) BindShared(field reflect.StructField) {
	if _, is := field.Tag.Lookup("dependency"); is {
		h.f.addDependency(field, h.f.prototype.Field(field.Index[0]))
	} else {
		h.f.addSetting(field)
	}
}

// Message implements plan.Host.
func (h host) Message(t reflect.Type) *runs.Type {
	h.f.checkSent(t)
	c, namespace := messageCodec(t), h.f.builder.Name
	message := &runs.Type{Name: typeName(namespace, t), Go: t, IsJSON: isJSON(t), Encode: c.encode, Decode: c.decode}
	if !message.IsJSON || builtIn[t] != nil {
		return message
	}
	refusesNull := t.Kind() == reflect.Struct && !jsontype.HasOwnEncoding(t)
	message.Decode = func(src []byte, into reflect.Value) error {
		if refusesNull && string(bytes.TrimSpace(src)) == "null" { // JSON would make an empty struct of it.
			return fmt.Errorf("the value is null, which is no %s: to take null, use a pointer", t)
		}
		return readJSON(src, into.Addr().Interface())
	}
	message.Admit = func(ctx *statefun.Context, m statefun.Message) error {
		if caller, _ := ctx.Caller(); strings.HasPrefix(string(caller.Type), namespace+"/") {
			return admitOwn(ctx, m, t)
		}
		return readWholeJSON(m.Bytes(), reflect.New(t).Interface())
	}
	return message
}

// Value implements plan.Host.
func (h host) Value(t reflect.Type, use plan.ValueUse) *runs.Type {
	value, isStrict := &runs.Type{Go: t, IsJSON: true}, use == plan.StepInput
	switch {
	case isProto(reflect.PointerTo(t)):
		h.f.refuse("%s is a Protobuf message: write *%[1]s", t)
	case isProto(t):
		c := protoJSONCodec(t, isStrict)
		value.Encode, value.Decode = c.encode, c.decode
	default:
		h.f.checkJSON(t, ofMessage)
		c := ownJSONCodec(t)
		if use == plan.RunResult {
			c = jsonCodec(t)
		}
		value.Encode, value.Decode = c.encode, c.decode
		if isStrict {
			value.Decode = decodeStrictly
		}
	}
	return value
}

// protoJSONCodec writes a nil message as null, unless null is a value of its type.
func protoJSONCodec(t reflect.Type, isStrict bool) codec {
	hasNull := reflect.Zero(t).Interface().(proto.Message).ProtoReflect().Descriptor().FullName() == "google.protobuf.Value"
	return codec{
		encode: func(v reflect.Value) ([]byte, error) {
			switch {
			case !v.IsNil():
				return protojson.Marshal(v.Interface().(proto.Message))
			case hasNull:
				return nil, errNilPointer
			}
			return []byte("null"), nil
		},
		decode: func(src []byte, into reflect.Value) error {
			if !hasNull && string(src) == "null" {
				into.SetZero()
				return nil
			}
			into.Set(reflect.New(t.Elem()))
			return protojson.UnmarshalOptions{DiscardUnknown: !isStrict}.Unmarshal(src, into.Interface().(proto.Message))
		},
	}
}

func decodeStrictly(src []byte, into reflect.Value) error {
	d := json.NewDecoder(bytes.NewReader(src))
	d.DisallowUnknownFields()
	err := d.Decode(into.Addr().Interface())
	plainjson.DropLocalZones(src, into.Addr().Interface())
	return err
}

// Take implements plan.Host.
func (h host) Take(by reflect.Method, name string, message, reply reflect.Type) (isSent func() bool) {
	i := slices.IndexFunc(h.f.handlers, func(o *handler) bool { return o.message == message })
	if i < 0 {
		i, h.f.handlers = len(h.f.handlers), append(h.f.handlers, &handler{name: name, method: by, message: message, reply: reply})
	}
	taken := h.f.handlers[i]
	return func() bool { return taken.isUsed }
}

// Connect implements plan.Host.
func (h host) Connect(field reflect.StructField, like any, reply reflect.Type) plan.Receiver {
	return like.(interface {
		connectWorkflow(*function, reflect.StructField, reflect.Type) plan.Receiver
	}).connectWorkflow(h.f, field, reply)
}

// connectWorkflow adds no cycle to the module, because the timers of a workflow wait for no reply.
// Reply is nil for a message that waits for none.
func (*To[S, M]) connectWorkflow(f *function, declared reflect.StructField, reply reflect.Type) plan.Receiver {
	name := f.nameOf(declared.Name)
	w, receiver := connect[S, M](f, declared)
	if reply != nil {
		f.Calls = append(f.Calls, w.receiver)
	}
	if receiver == nil {
		return plan.Receiver{Name: w.receiver}
	}
	switch h := accept[M](receiver, name); {
	case h == nil && receiver.windowOf != reflect.TypeFor[M](): // The missing handler has been reported.
	case reply == nil && h != nil && h.reply != nil:
		f.refuse("%s replies with %s, and %s takes no reply: use workflow.Call, or let the method return only an error", h.name, h.reply, name)
	case reply != nil && receiver.Workflow == nil && (h == nil || h.reply != reply):
		f.refuse("%s waits for %s, with which %s does not reply to %s: let its handler return (%[2]s, error), or use workflow.To",
			name, reply, receiver.Name, reflect.TypeFor[M]())
	}
	return plan.Receiver{Name: w.receiver, Function: &receiver.Function}
}

// Publish implements plan.Host.
func (h host) Publish(field reflect.StructField, like any) runs.Output {
	like.(ownField).bind(h.f, field)
	return like.(interface{ forWorkflow() runs.Output }).forWorkflow()
}

func (out *Out[T]) forWorkflow() runs.Output {
	o := &out.output.value
	encode := func(v reflect.Value) ([]byte, error) { return o.encode(*v.Addr().Interface().(*T)) }
	return runs.Output{Egress: o.egress, Declared: o.Declared, Topic: &o.Topic, Value: &runs.Type{Go: o.Type, Encode: encode}}
}
