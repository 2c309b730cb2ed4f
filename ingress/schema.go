package ingress

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/connectjson"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// UseSchemas gives a topic with the format registry its schemas, before the first record is decoded.
func (d *Decoder) UseSchemas(source schemas.Source) { d.schemas = source }

// A schemaSide is the keys or the values of a topic.
type schemaSide struct {
	header  string
	subject string
	last    atomic.Pointer[knownSchema] // most records have the schema of the one before
}

type knownSchema struct {
	id schemas.ID
	*schemas.Schema
}

// schemaOf finds the schema that the key or the value of a record was written with, and gives the data without its prefix.
// Optional says that the record can do without the schema.
func (d *Decoder) schemaOf(side *schemaSide, r *kgo.Record, data []byte, optional bool) (*knownSchema, []byte, error) {
	if d.schemas == nil {
		return nil, nil, errors.New("the format registry needs a schema registry")
	}
	id, rest, err := schemas.Split(data, Header(r.Headers, side.header))
	if errors.Is(err, schemas.ErrNoPrefix) {
		err = fmt.Errorf("%w: %s", err, withoutPrefix(r))
	}
	if err != nil {
		return nil, nil, err
	}
	id.Subject = side.subject
	if last := side.last.Load(); last != nil && last.id == id {
		return last, rest, nil
	}
	asked := id
	asked.Optional = optional
	s, err := d.schemas.Schema(asked)
	if err != nil {
		return nil, nil, err
	}
	known := &knownSchema{id, s}
	side.last.Store(known)
	return known, rest, nil
}

// withoutPrefix says what to do about a record that names no schema.
func withoutPrefix(r *kgo.Record) string {
	for _, h := range r.Headers {
		if strings.HasPrefix(h.Key, "apicurio.") {
			return "Apicurio's serializer has put it into a header, so set apicurio.registry.headers.enabled=false for the producer"
		}
	}
	return "produce it with the serializer of a schema registry, or give the topic another format than registry"
}

// within names the schema that data does not fit.
func (d *Decoder) within(s *knownSchema, err error) error {
	return fmt.Errorf("schema %s of registry %s: %w", s.id, d.topic.Registry, err)
}

// schemaKey is the id of the target for a key that has a schema.
func (d *Decoder) schemaKey(r *kgo.Record) (string, error) {
	s, data, err := d.schemaOf(&d.keys, r, r.Key, false)
	if err != nil {
		return "", d.undecodable(r, "its key cannot become an id", err)
	}
	id, err := s.DecodeKey(data)
	if err != nil {
		return "", d.undecodable(r, "its key cannot become an id", d.within(s, err))
	}
	return id, nil
}

// texts keeps buffers for the JSON of values, which is copied into their messages.
var texts = sync.Pool{New: func() any { return new([]byte) }}

const (
	// textKept bounds the buffers that are kept.
	textKept = 1 << 20

	// largestText bounds the JSON of a value if nothing else does: an array of nulls has no bytes in Avro.
	largestText = 64 << 20
)

// textLimit is how many bytes a value may have as JSON.
func (d *Decoder) textLimit() int {
	if d.maxBytes > 0 {
		return d.maxBytes
	}
	return largestText
}

func keepText(buffer *[]byte) {
	if cap(*buffer) <= textKept {
		texts.Put(buffer)
	}
}

// withSchema is withMessage for a value that has a schema.
func (d *Decoder) withSchema(envelopes []protocol.Envelope, r *kgo.Record, wanted string, doc *document) error {
	buffer := texts.Get().(*[]byte)
	defer keepText(buffer)
	if doc == nil {
		doc = new(document)
	}
	typename, value, err := d.schemaValue(r, wanted, doc, buffer)
	if err != nil {
		return d.undecodable(r, "its value cannot become a "+wanted, err)
	}
	return d.complete(envelopes, r, typename, doc.name, value)
}

// schemaDocument decodes the key or the value of a record into the buffer.
func (d *Decoder) schemaDocument(side *schemaSide, r *kgo.Record, encoded []byte, buffer *[]byte) (doc document, err error) {
	if doc.schema, doc.data, err = d.schemaOf(side, r, encoded, false); err != nil {
		return doc, err
	}
	limit := d.textLimit()
	doc.json, doc.name, err = doc.schema.Decode((*buffer)[:0], doc.data, limit)
	if errors.Is(err, schemas.ErrTooLarge) {
		err = fmt.Errorf("%w: its %d bytes become more than the limit of %d: raise max.message.bytes of the internal topics or produce less", err, len(encoded), limit)
	}
	if err != nil {
		return doc, d.within(doc.schema, err)
	}
	*buffer = doc.json
	return doc, nil
}

// protobufValue is schemaValue for a function that gets the Protobuf message itself.
func (d *Decoder) protobufValue(r *kgo.Record, wanted string) (typename string, value []byte, err error) {
	s, data, err := d.schemaOf(&d.values, r, r.Value, false)
	if err != nil {
		return "", nil, err
	}
	name, message, err := s.Message(data)
	if err == nil && name != wanted && wanted != "*" {
		err = fmt.Errorf("it is a %s: correct valueType, or write %s* for all types", name, module.ProtobufTypes)
	}
	if err != nil {
		return "", nil, d.within(s, err)
	}
	return module.ProtobufTypes + name, message, nil
}

// schemaValue gives the type and the bytes of a record's message. They may be a view of the buffer, of the document or of the record.
// If it has to decode the value, it does so into doc.
func (d *Decoder) schemaValue(r *kgo.Record, typename string, doc *document, buffer *[]byte) (_ string, value []byte, err error) {
	if wanted, is := strings.CutPrefix(typename, module.ProtobufTypes); is {
		return d.protobufValue(r, wanted)
	}
	if doc.schema == nil {
		if *doc, err = d.schemaDocument(&d.values, r, r.Value, buffer); err != nil {
			return "", nil, err
		}
	}
	s, name, value := doc.schema, doc.name, doc.json
	d.advice.lookAtSchema(s)
	switch {
	case d.topic.ManyTypes() && name == "":
		err = errors.New("its type has no name, which a valueType with * needs: give the schema a name or a title, or the topic one valueType")
	case d.topic.ManyTypes():
		typename = strings.TrimSuffix(typename, "*") + name
	case protocol.IsSimpleType(typename):
		value, err = fromJSON(typename, bytes.TrimSpace(value))
		if errors.As(err, new(otherJSON)) {
			err = fmt.Errorf("%w: give the topic a valueType of your own, such as shop/Order", err)
		}
	}
	if err != nil {
		return "", nil, d.within(s, err)
	}
	return typename, value, nil
}

// undecodable makes an invalid record of an error, but for one that only says that the registry has not answered yet.
func (d *Decoder) undecodable(r *kgo.Record, what string, err error) error {
	reason := Undecodable
	switch {
	case errors.Is(err, schemas.ErrPending):
		return err
	case errors.Is(err, schemas.ErrUnknown):
		reason = UnknownSchema
	case errors.Is(err, schemas.ErrTooLarge), errors.Is(err, connectjson.ErrTooLarge):
		reason = TooLarge
	}
	return d.invalid(reason, r, "%s: %w", what, err)
}
