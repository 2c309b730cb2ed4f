package records

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/connectjson"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A decodedRecord is a record whose Key and Value are replaced by their readable forms.
type decodedRecord struct {
	kgo.Record
	key, value decoding
}

// A decoding says how the key or the value of a decodedRecord was decoded.
type decoding struct {
	// original has the bytes in the topic if send could not restore them from the readable form.
	original []byte
	schema   string // the id of the schema
	err      error  // why decoding failed
}

// maxConnectBytes limits a value of Kafka Connect after its decimals are expanded to digits.
const maxConnectBytes = 16 << 20

// connectPayloads read the values that Kafka Connect writes.
var connectPayloads = map[module.ValueFormat]func([]byte, int) ([]byte, error){
	module.ValueConnectJSON: connectjson.Data, module.ValueDebezium: connectjson.DebeziumValue,
}

// decode replaces the key of a record by the id that it stands for, which send accepts too, and the value by its JSON. A key or value that is not in
// the topic's format stays unchanged.
func (s *schemaReader) decode(r *kgo.Record) *decodedRecord {
	shown := &decodedRecord{Record: *r}
	key, value := s.key(r), s.value(r)
	shown.key, shown.value = decoding{schema: key.Schema, err: key.Err}, decoding{schema: value.Schema, err: value.Err}
	if key.Schema != "" && key.Err == nil {
		shown.Key, shown.key.original = []byte(key.Text), r.Key
	} else if id, err := s.format.Key.ID(r.Key); err == nil && r.Key != nil {
		shown.Key = []byte(id)
		if s.format.Key == module.KeyConnectJSON || s.format.Key == module.KeyConnectDecimals || s.format.Key == module.KeyDebezium {
			shown.key.original = r.Key
		}
	}
	if value.Schema != "" && value.Err == nil {
		shown.Value, shown.value.original = []byte(value.Text), r.Value
	} else if payload := connectPayloads[s.format.Value]; payload != nil {
		data, err := payload(r.Value, maxConnectBytes)
		if err != nil {
			shown.value.err = err
		} else if !bytes.Equal(data, r.Value) {
			shown.Value, shown.value.original = data, r.Value
		}
	}
	return shown
}

// failures says why the key or the value is not decoded.
func (r *decodedRecord) failures() (list []string) {
	if r.value.err != nil {
		list = append(list, "value not decoded: "+r.value.err.Error())
	}
	if r.key.err != nil {
		list = append(list, "key not decoded: "+r.key.err.Error())
	}
	return list
}

// textPrinter returns a function that prints a record as a line key=value. A value of an unexpected type is printed raw, with the reason. Text that
// would break the line or the terminal is quoted.
func textPrinter(w io.Writer, valueType string) func(*decodedRecord) error {
	return func(r *decodedRecord) error {
		value, err := values.Decode(r.effectiveType(valueType), r.Value)
		if err != nil {
			raw, _ := values.Decode("", r.Value)
			value = fmt.Sprintf("%s (%v)", quoteInvisible(raw), err)
		}
		var notes []string
		if r.value.schema != "" {
			notes = append(notes, "schema "+r.value.schema)
		}
		if r.key.schema != "" {
			notes = append(notes, "key schema "+r.key.schema)
		}
		notes = append(notes, r.failures()...)
		note := ""
		if len(notes) > 0 {
			note = " (" + cli.Flatten(strings.Join(notes, ", ")) + ")"
		}
		key, _ := values.Decode("", r.Key)
		_, err = fmt.Fprintf(w, "%s=%s%s\n", quoteInvisible(key), quoteInvisible(value), note)
		return err
	}
}

// effectiveType returns valueType, or "" if the value is already decoded to JSON.
func (r *decodedRecord) effectiveType(valueType string) string {
	if r.value.original != nil {
		return ""
	}
	return valueType
}

func quoteInvisible(text string) string {
	if strings.Contains(text, "\n") || wording.Visible(text) != text {
		return strconv.Quote(text)
	}
	return text
}

// recordJSON is a line of tail --output json. Bytes that are no text are in the field that ends in Base64. The text field is then null, as for a
// record without a key or value. A decoded key or value has both fields.
type recordJSON struct {
	Topic       string       `json:"topic"`
	Partition   int32        `json:"partition"`
	Offset      int64        `json:"offset"`
	Timestamp   string       `json:"timestamp"`
	Key         *string      `json:"key"`
	KeyBase64   string       `json:"keyBase64,omitempty"`
	KeySchema   string       `json:"keySchema,omitempty"`
	Value       *string      `json:"value"`
	ValueBase64 string       `json:"valueBase64,omitempty"`
	ValueSchema string       `json:"valueSchema,omitempty"`
	Error       string       `json:"error,omitempty"`
	Headers     []headerJSON `json:"headers,omitempty"`
}

type headerJSON struct {
	Name        string  `json:"name"`
	Value       *string `json:"value"`
	ValueBase64 string  `json:"valueBase64,omitempty"`
}

// jsonPrinter returns a function that prints a record as one line of JSON.
func jsonPrinter(w io.Writer, valueType string) func(*decodedRecord) error {
	encoder := cli.NewJSONEncoder(w)
	return func(r *decodedRecord) error {
		out := recordJSON{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UTC().Format(time.RFC3339Nano)}
		out.Key, out.KeyBase64 = r.key.jsonFields(r.Key)
		out.Value, out.ValueBase64 = r.value.jsonFields(r.Value)
		out.KeySchema, out.ValueSchema, out.Error = r.key.schema, r.value.schema, strings.Join(r.failures(), "; ")
		if values.IsWrapped(r.effectiveType(valueType)) && r.Value != nil {
			if text, err := values.Decode(valueType, r.Value); err != nil {
				out.Error = err.Error()
			} else {
				out.Value, out.ValueBase64 = &text, ""
			}
		}
		for _, h := range r.Headers {
			header := headerJSON{Name: h.Key}
			header.Value, header.ValueBase64 = jsonText(h.Value)
			out.Headers = append(out.Headers, header)
		}
		return encoder.Encode(out)
	}
}

func (p decoding) jsonFields(shown []byte) (text *string, inBase64 string) {
	text, inBase64 = jsonText(shown)
	if p.original != nil {
		inBase64 = base64.StdEncoding.EncodeToString(p.original)
	}
	return text, inBase64
}

func jsonText(b []byte) (text *string, inBase64 string) {
	switch {
	case b == nil:
		return nil, ""
	case utf8.Valid(b):
		return new(string(b)), ""
	}
	return nil, base64.StdEncoding.EncodeToString(b)
}
