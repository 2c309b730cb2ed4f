package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A shownRecord has the key and the value that people read.
type shownRecord struct {
	kgo.Record
	key, value part
}

// A part is what else is known of the key or the value of a shownRecord.
type part struct {
	// original has the bytes in the topic, if send could not make them again of what is shown.
	original []byte
	schema   string // id
	err      error  // why it is not decoded
}

// shownConnectBytes bounds a value of Kafka Connect with the digits of its decimals.
const shownConnectBytes = 16 << 20

// show gives the id that the key of a record stands for, which is what send takes, and the JSON of its value. What is not in the
// topic's format stays as it is.
func (s *schemaReader) show(r *kgo.Record) *shownRecord {
	shown := &shownRecord{Record: *r}
	key, value := s.key(r), s.value(r)
	shown.key, shown.value = part{schema: key.Schema, err: key.Err}, part{schema: value.Schema, err: value.Err}
	if key.Schema != "" && key.Err == nil {
		shown.Key, shown.key.original = []byte(key.Text), r.Key
	} else if id, err := s.format.Key.ID(r.Key); err == nil && r.Key != nil {
		shown.Key = []byte(id)
		if s.format.Key == module.KeyConnectJSON || s.format.Key == module.KeyConnectDecimals {
			shown.key.original = r.Key
		}
	}
	if value.Schema != "" && value.Err == nil {
		shown.Value, shown.value.original = []byte(value.Text), r.Value
	} else if s.format.Value == module.ValueConnectJSON {
		data, err := module.ConnectData(r.Value, shownConnectBytes)
		if err != nil {
			shown.value.err = err
		} else if !bytes.Equal(data, r.Value) {
			shown.Value, shown.value.original = data, r.Value
		}
	}
	return shown
}

// failures say why the key or the value is not decoded.
func (r *shownRecord) failures() (list []string) {
	if r.value.err != nil {
		list = append(list, "value not decoded: "+r.value.err.Error())
	}
	if r.key.err != nil {
		list = append(list, "key not decoded: "+r.key.err.Error())
	}
	return list
}

// printText writes key=value lines. What is not of the type that was expected is shown as it is, with the reason; a text that
// would break the line or the terminal is shown in quotes.
func printText(w io.Writer, valueType string) func(*shownRecord) error {
	return func(r *shownRecord) error {
		value, err := values.Decode(r.typeOr(valueType), r.Value)
		if err != nil {
			raw, _ := values.Decode("", r.Value)
			value = fmt.Sprintf("%s (%v)", onOneLine(raw), err)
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
			note = " (" + prose(strings.Join(notes, ", ")) + ")"
		}
		key, _ := values.Decode("", r.Key)
		_, err = fmt.Fprintf(w, "%s=%s%s\n", onOneLine(key), onOneLine(value), note)
		return err
	}
}

// typeOr is the type by which the value is read: none for one that is JSON already.
func (r *shownRecord) typeOr(valueType string) string {
	if r.value.original != nil {
		return ""
	}
	return valueType
}

func onOneLine(text string) string {
	if strings.Contains(text, "\n") || wording.Visible(text) != text {
		return strconv.Quote(text)
	}
	return text
}

// printed is a record as JSON. Bytes that are no text are in the field that ends in base64, and the other one is null, as it
// is for a record that has no key or no value. What was decoded has both.
type printed struct {
	Topic       string          `json:"topic"`
	Partition   int32           `json:"partition"`
	Offset      int64           `json:"offset"`
	Timestamp   string          `json:"timestamp"`
	Key         *string         `json:"key"`
	KeyBase64   string          `json:"keyBase64,omitempty"`
	KeySchema   string          `json:"keySchema,omitempty"`
	Value       *string         `json:"value"`
	ValueBase64 string          `json:"valueBase64,omitempty"`
	ValueSchema string          `json:"valueSchema,omitempty"`
	Error       string          `json:"error,omitempty"`
	Headers     []printedHeader `json:"headers,omitempty"`
}

type printedHeader struct {
	Name        string  `json:"name"`
	Value       *string `json:"value"`
	ValueBase64 string  `json:"valueBase64,omitempty"`
}

// printJSON writes an object a line.
func printJSON(w io.Writer, valueType string) func(*shownRecord) error {
	encoder := json.NewEncoder(wording.VisibleWriter(w))
	encoder.SetEscapeHTML(false)
	return func(r *shownRecord) error {
		out := printed{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UTC().Format(time.RFC3339Nano)}
		out.Key, out.KeyBase64 = r.key.json(r.Key)
		out.Value, out.ValueBase64 = r.value.json(r.Value)
		out.KeySchema, out.ValueSchema, out.Error = r.key.schema, r.value.schema, strings.Join(r.failures(), "; ")
		if values.IsWrapped(r.typeOr(valueType)) && r.Value != nil {
			if text, err := values.Decode(valueType, r.Value); err != nil {
				out.Error = err.Error()
			} else {
				out.Value, out.ValueBase64 = &text, ""
			}
		}
		for _, h := range r.Headers {
			header := printedHeader{Name: h.Key}
			header.Value, header.ValueBase64 = jsonText(h.Value)
			out.Headers = append(out.Headers, header)
		}
		return encoder.Encode(out)
	}
}

func (p part) json(shown []byte) (text *string, inBase64 string) {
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
		s := string(b)
		return &s, ""
	}
	return nil, base64.StdEncoding.EncodeToString(b)
}
