package runs

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Type says how the values of a Go type travel.
type Type struct {
	Name   statefun.TypeName
	Go     reflect.Type
	IsJSON bool
	Encode func(reflect.Value) ([]byte, error)
	Decode func(src []byte, into reflect.Value) error
	// Admit refuses a message that Decode can read, but that must not come in. It may be nil.
	Admit func(ctx *statefun.Context, m statefun.Message) error
}

// A packed is a stored message. It is JSON where it can be, so that an operator can read it.
type packed struct {
	Type  string          `json:"type"`
	Value json.RawMessage `json:"value,omitzero"`
	Bytes []byte          `json:"bytes,omitempty"`
	// A signal in the inbox has its time, and a digest of its sender or its partition.
	At     int64  `json:"at,omitzero"`
	Source string `json:"source,omitzero"`
	// Ignored has the keys of a waiting signal that its type did not take when it came. It is nil if that
	// is unknown, as for the signals that 0.9.0 has stored.
	Ignored []string `json:"ignored,omitzero"`
}

// A converter is for a type whose messages are Protobuf, and whose stored form is JSON. Its results are
// nil for a value that the other form cannot have.
type converter struct{ toJSON, fromJSON func([]byte) []byte }

var converters = map[statefun.TypeName]converter{
	statefun.String.Name(): converterOf(statefun.String), statefun.Bool.Name(): converterOf(statefun.Bool),
	statefun.Int64.Name(): converterOf(statefun.Int64), statefun.Float64.Name(): converterOf(statefun.Float64),
}

func converterOf[T any](t statefun.Type[T]) converter {
	return converter{
		toJSON: func(payload []byte) []byte {
			value, _ := t.Decode(payload) // It has been read or written before.
			text, _ := tryEncode(value)   // A NaN stays in its binary form.
			return text
		},
		fromJSON: func(text []byte) []byte {
			var value T
			_ = json.Unmarshal(text, &value) // toJSON has written it.
			payload, _ := t.Encode(value)
			return payload
		},
	}
}

// pack copies a payload that the type has read or written.
func (t *Type) pack(payload []byte) *packed {
	p := &packed{Type: string(t.Name)}
	if c, is := converters[t.Name]; is {
		p.Value = c.toJSON(payload)
	} else if t.IsJSON {
		p.Value = compact(payload)
	}
	if p.Value == nil {
		p.Bytes = slices.Clone(payload)
	}
	return p
}

// compact returns a copy of JSON as a journal stores it, or nil for what is no JSON. So a value has the
// same size in the run as in each replay.
func compact(text []byte) []byte {
	var b bytes.Buffer
	if json.Compact(&b, text) != nil {
		return nil
	}
	return b.Bytes()
}

func (t *Type) read(payload []byte) (reflect.Value, error) {
	value := reflect.New(t.Go).Elem()
	return value, t.Decode(payload, value)
}

// asSeen returns a message as the code sees it, for the journal. It lacks the fields that the type does
// not know. If the type gets such a field later, a replay would otherwise see a value that the run did not.
func (t *Type) asSeen(p *packed) (*packed, error) {
	value, err := t.read(p.payload())
	if err != nil {
		return nil, err
	}
	if own := t.rewritten(value); own != nil {
		return t.pack(own), nil
	}
	if rest, dropped := t.withoutUnread(compact(p.payload()), value); len(dropped) > 0 {
		return t.pack(rest), nil
	}
	return &packed{Type: p.Type, Value: p.Value, Bytes: p.Bytes}, nil
}

// rewritten returns the JSON of a value, or nil unless that JSON gives the same value again.
func (t *Type) rewritten(value reflect.Value) []byte {
	if !t.IsJSON {
		return nil
	}
	own, err := t.Encode(value)
	if err != nil || !t.gives(own, value) {
		return nil
	}
	return own
}

// gives reports whether the code would see no difference between a value and that of a payload.
func (t *Type) gives(payload []byte, value reflect.Value) bool {
	again, err := t.read(payload)
	return err == nil && (reflect.DeepEqual(again.Interface(), value.Interface()) || fingerprint(again) == fingerprint(value))
}

// shortName is the name of the type in the name of a step.
func (t *Type) shortName() string {
	return string(t.Name[strings.LastIndexAny(string(t.Name), "/.")+1:])
}

func (p *packed) payload() []byte {
	if p.Value == nil {
		return p.Bytes
	}
	if c, is := converters[statefun.TypeName(p.Type)]; is {
		return c.fromJSON(p.Value)
	}
	return p.Value
}

func (p *packed) typed() statefun.TypedValue {
	return statefun.Encoded(statefun.TypeName(p.Type), p.payload())
}

// size is about how many bytes the message takes in a journal. It is 0 for nil.
func (p *packed) size() int {
	if p == nil {
		return 0
	}
	return len(p.Type) + len(p.Value) + len(p.Bytes)*4/3
}

// encode is for the engine's own values, which always have JSON.
func encode(value any) []byte {
	text, err := tryEncode(value)
	if err != nil {
		panic(err)
	}
	return text
}

func tryEncode(value any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // A stored message keeps its bytes.
	if err := e.Encode(value); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}

func cutText(text string, length int) string {
	return strings.ToValidUTF8(text[:min(len(text), length)], "")
}
