package adminapi

import (
	"context"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
)

// maxValues bounds the values of one answer. It is above what a topic takes by default as one record.
const maxValues = 4 << 20

// shown lets the values of an answer through: to callers who may see them, until the answer is full.
type shown struct {
	server  *Server
	allowed bool
	left    int
}

func (s *Server) shownTo(ctx context.Context) *shown {
	return &shown{server: s, allowed: senderOf(ctx).Role >= access.ReadPayloads, left: maxValues}
}

// add gives a value its text, or takes its bytes away.
func (s *shown) add(v *control.Value) {
	v.Text = ""
	if !s.allowed || len(v.Bytes) > s.left {
		v.Bytes = nil
		return
	}
	s.left -= len(v.Bytes)
	v.Text = s.server.text(v)
}

// text is a value as text; empty if its bytes are none, or not of their type.
func (s *Server) text(v *control.Value) (text string) {
	if values.IsWrapped(v.Type) {
		text, _ = values.Decode(v.Type, v.Bytes)
		return text
	}
	for _, set := range s.messages {
		if text, is := set.Get().Decode(v.Type, v.Bytes); is && len(text) <= maxValues {
			return text
		}
	}
	if utf8.Valid(v.Bytes) {
		text = string(v.Bytes)
	}
	return text
}

// decoded returns a record's key and value as the caller may see them.
func (s *shown) decoded(all *control.Decoded) *control.Decoded {
	if all == nil {
		return nil
	}
	d := *all
	if !s.allowed || len(d.Value) > s.left {
		d.Value = ""
	}
	s.left -= len(d.Value)
	return &d
}

// headers returns a record's headers as the caller may see them.
func (s *shown) headers(all []control.Header) []control.Header {
	all = append([]control.Header{}, all...)
	for i := range all {
		if !s.allowed {
			all[i].Value = nil
		}
	}
	return all
}

// NewValue is a new value of a state.
type NewValue struct {
	Type  string  `json:"type,omitempty" nullable:"true" doc:"Type name, as the function declares it; for a state that exists it may be left out" example:"io.statefun.types/string"`
	Bytes []byte  `json:"bytes,omitempty" nullable:"true" doc:"The value in base64; either this or text" pattern:"^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$" patternDescription:"base64"`
	Text  *string `json:"text,omitempty" nullable:"true" doc:"The value as text: a number, true or false for the official simple types, JSON for a protobuf message that the worker knows, otherwise what the bytes are in UTF-8"`
}

// TransformSchema implements huma.SchemaTransformer. Huma itself takes an empty text for no base64; the pattern does not.
func (*NewValue) TransformSchema(_ huma.Registry, schema *huma.Schema) *huma.Schema {
	schema.Properties["bytes"].ContentEncoding = ""
	return schema
}

// Message is a message to an address. Unlike a new value it needs a type.
type Message NewValue

// TransformSchema implements huma.SchemaTransformer.
func (m *Message) TransformSchema(r huma.Registry, schema *huma.Schema) *huma.Schema {
	schema.Properties["type"].Nullable, schema.Properties["type"].MinLength = false, new(1)
	schema.Required = []string{"type"}
	return (*NewValue)(m).TransformSchema(r, schema)
}

// encode returns the bytes of a new value. A text is read by the descriptor sets that know the type, else as values.Encode does.
func (s *Server) encode(v *NewValue) ([]byte, error) {
	if (v.Text == nil) == (v.Bytes == nil) {
		return nil, huma.Error422UnprocessableEntity(`the body has to have either "text" or "bytes"`)
	}
	if v.Text == nil {
		return v.Bytes, nil
	}
	for _, set := range s.messages {
		b, is, err := set.Get().Encode(v.Type, *v.Text)
		if err != nil {
			return nil, huma.Error422UnprocessableEntity(err.Error())
		}
		if is {
			return b, nil
		}
	}
	b, err := values.Encode(v.Type, *v.Text)
	if err != nil {
		return nil, huma.Error422UnprocessableEntity(err.Error())
	}
	return b, nil
}
