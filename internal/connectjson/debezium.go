package connectjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"
)

var (
	errNoSchema = errors.New("it has no schema, from which the format debezium takes the units of times and the scales of decimals: " +
		"set value.converter.schemas.enable=true for the connector, or use the format connect-json")
	errNotJSON     = errors.New("it is not JSON in UTF-8, as Kafka Connect's JsonConverter writes it: for Avro use the format registry, and for text the format text")
	errUnavailable = errors.New("it has only Debezium's placeholder for an unchanged long column: set REPLICA IDENTITY FULL for the table")
)

// DebeziumValue returns the payload of a value, converted by the logical types of its schema.
// The error names the field, and wraps ErrTooLarge if the result has more than limit bytes.
func DebeziumValue(text []byte, limit int) ([]byte, error) {
	schema, payload := split(text)
	switch {
	case text == nil || string(payload) == "null":
		return payload, nil
	case !utf8.Valid(payload) || schema == nil && !json.Valid(payload):
		return nil, errNotJSON
	case !isObject(schema):
		return nil, errNoSchema
	}
	return convert(payload, typeOf(schema), limit)
}

// DebeziumKey is DebeziumValue for a key, which may lack its schema, but none of its columns.
func DebeziumKey(text []byte, limit int) ([]byte, error) {
	schema, payload := split(text)
	if !utf8.Valid(payload) || schema == nil && !json.Valid(payload) {
		return nil, errNotJSON
	}
	key, err := convert(payload, typeOf(schema), limit)
	if bytes.Contains(key, []byte(`"`+UnavailableColumns+`":`)) {
		return nil, errUnavailable
	}
	return key, err
}

func isObject(text []byte) bool { return len(text) > 0 && text[0] == '{' }

// A converter writes a payload without white space, and with text for its logical types. Other
// values keep their JSON, so no number is rounded.
type converter struct {
	scanner
	out   []byte
	limit int // of out
	// unavailable says that the column at hand has a placeholder. Its row then leaves the column out.
	unavailable bool
	// keeps lets such a column stay in its row.
	keeps bool
}

func convert(payload []byte, t *schemaType, limit int) ([]byte, error) {
	c := converter{scanner: scanner{in: payload}, out: make([]byte, 0, len(payload)+64), limit: limit}
	if err := c.value(t); err != nil {
		return nil, c.withPath(err)
	}
	if c.unavailable {
		return nil, errUnavailable
	}
	return c.out, nil
}

func (c *converter) value(t *schemaType) (err error) {
	first := c.next()
	start, written := c.at, len(c.out)
	switch first {
	case '{':
		err = c.object(t)
	case '[':
		err = c.array(t)
	case '"':
		quoted := c.quoted()
		if isPlaceholder(quoted) {
			c.unavailable = true
			if !c.keeps {
				return nil
			}
		}
		c.out = append(c.out, quoted...)
	default:
		c.out = append(c.out, c.word()...)
	}
	if err == nil && t != nil && t.logical != nil && first != 'n' {
		c.out, err = t.logical(c.out[:written], c.in[start:c.at])
	}
	if err == nil && len(c.out) > c.limit {
		return fmt.Errorf("%w and the text of its times", ErrTooLarge)
	}
	return err
}

func (c *converter) object(t *schemaType) error {
	var leftOut [][]byte
	outer, isRow := c.unavailable, t == nil || !t.isMap
	c.out = append(c.out, '{')
	for c.at++; c.next() != '}'; {
		name, written := c.quoted(), len(c.out)
		c.out = append(append(c.separated(), name...), ':')
		c.unavailable = false
		if err := c.value(t.member(name)); err != nil {
			c.path = append(c.path, string(unquote(name)))
			return err
		}
		if c.unavailable {
			leftOut = append(leftOut, name)
		}
		if c.unavailable && !c.keeps {
			c.out = c.out[:written]
		}
	}
	if leftOut != nil {
		c.out = fmt.Appendf(c.separated(), "%q:[%s]", UnavailableColumns, bytes.Join(leftOut, []byte(",")))
	}
	c.at++
	c.out, c.unavailable = append(c.out, '}'), outer || !isRow && leftOut != nil
	return nil
}

func (c *converter) array(t *schemaType) error {
	start, written, items := c.at, len(c.out), 0
	c.out = append(c.out, '[')
	for c.at++; c.next() != ']'; items++ {
		c.out = c.separated()
		if err := c.value(t.item(items)); err != nil {
			c.path = append(c.path, strconv.Itoa(items))
			return err
		}
	}
	c.at++
	c.out = append(c.out, ']')
	// Times are numbers only before their conversion, and decimals only after it.
	if items == len(placeholder) && (spellsPlaceholder(c.in[start:c.at]) || spellsPlaceholder(c.out[written:])) {
		c.unavailable = true
	}
	return nil
}

// separated returns the output, with a comma unless an object or an array has just begun.
func (c *converter) separated() []byte {
	if last := c.out[len(c.out)-1]; last == '{' || last == '[' {
		return c.out
	}
	return append(c.out, ',')
}
