package connectjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// ErrTooLarge means that the digits of its decimals make a payload larger than the caller allows.
var ErrTooLarge = errors.New("it is too large with the digits of its decimals")

// maxDecimalBytes bounds the bytes of a decimal, as for Avro: the time to make digits of them grows faster than their number.
const maxDecimalBytes = 4096

// decimalWriter copies a payload, which is valid JSON, and replaces the base64 of its decimals by their digits. Everything else keeps its
// text, so no number is rounded and no field changes its place.
type decimalWriter struct {
	in     []byte
	at     int // the next byte to look at
	copied int // bytes of in that out stands for
	out    []byte
	limit  int      // of out
	path   []string // to the value that has failed, the innermost name first
}

func withDecimals(payload []byte, t *schemaType, limit int) ([]byte, error) {
	w := decimalWriter{in: payload, out: make([]byte, 0, len(payload)+32), limit: limit}
	err := w.value(t)
	if err != nil && len(w.path) > 0 {
		slices.Reverse(w.path)
		err = fmt.Errorf("field %.300s: %w", strings.Join(w.path, "."), err)
	}
	if err != nil {
		return nil, err
	}
	return append(w.out, payload[w.copied:]...), nil
}

// next passes over white space and separators, and gives the byte behind them.
func (w *decimalWriter) next() byte {
	for w.in[w.at] <= ' ' || w.in[w.at] == ',' || w.in[w.at] == ':' {
		w.at++
	}
	return w.in[w.at]
}

func (w *decimalWriter) value(t *schemaType) error {
	switch w.next() {
	case '{':
		return w.object(t)
	case '[':
		return w.array(t)
	case '"':
		start := w.at
		if quoted := w.quoted(); t != nil && t.decimal {
			return w.decimal(t, start, unquote(quoted))
		}
	default: // also a decimal of decimal.format=NUMERIC, which has its digits already
		for w.at < len(w.in) && w.in[w.at] != ',' && w.in[w.at] != ']' && w.in[w.at] != '}' {
			w.at++
		}
	}
	return nil
}

func (w *decimalWriter) object(t *schemaType) error {
	for w.at++; w.next() != '}'; {
		name := w.quoted()
		var member *schemaType
		if t != nil {
			member = t.values
		}
		if t != nil && t.fields != nil {
			member = t.fields[string(unquote(name))]
		}
		if err := w.value(member); err != nil {
			w.path = append(w.path, string(unquote(name)))
			return err
		}
	}
	w.at++
	return nil
}

func (w *decimalWriter) array(t *schemaType) error {
	w.at++
	for i := 0; w.next() != ']'; i++ {
		var item *schemaType
		if t != nil {
			item = t.items
		}
		if t != nil && i < len(t.pair) {
			item = t.pair[i]
		}
		if err := w.value(item); err != nil {
			w.path = append(w.path, strconv.Itoa(i))
			return err
		}
	}
	w.at++
	return nil
}

// quoted reads a string, and gives it with its quotes.
func (w *decimalWriter) quoted() []byte {
	start := w.at
	for w.at++; w.in[w.at] != '"'; w.at++ {
		if w.in[w.at] == '\\' {
			w.at++
		}
	}
	w.at++
	return w.in[start:w.at]
}

func unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // it is a valid string
	return []byte(text)
}

// decimal replaces the string that was read last, and began at start.
func (w *decimalWriter) decimal(t *schemaType, start int, text []byte) error {
	var room [24]byte
	number, err := base64.StdEncoding.AppendDecode(room[:0], text)
	switch {
	case err != nil && isNumber(text): // not of Connect, but it has only one meaning
		return nil
	case err != nil || len(number) == 0:
		return fmt.Errorf("%.40q is no decimal in base64", text)
	case len(number) > maxDecimalBytes:
		return fmt.Errorf("a decimal of %d bytes, %d are allowed", len(number), maxDecimalBytes)
	case t.noScale:
		return fmt.Errorf("the schema of the decimal needs the parameter scale, from -%d to %[1]d", maxScale)
	}
	w.out = appendScaled(append(w.out, w.in[w.copied:start]...), number, t.scale)
	w.copied = w.at
	if len(w.out) > w.limit {
		return ErrTooLarge
	}
	return nil
}

func isNumber(text []byte) bool {
	return json.Valid(text) && (text[0] == '-' || '0' <= text[0] && text[0] <= '9')
}

// appendScaled appends a number in two's complement as a JSON string, with scale digits after its point. A negative scale, as Oracle has
// it, stands for zeros before the point.
func appendScaled(dst, number []byte, scale int) []byte {
	n := new(big.Int).SetBytes(number)
	dst = append(dst, '"')
	if number[0] >= 0x80 {
		n.Sub(new(big.Int).Lsh(big.NewInt(1), uint(len(number))*8), n)
		dst = append(dst, '-')
	}
	digits := n.String()
	switch {
	case scale > 0:
		digits = strings.Repeat("0", max(scale+1-len(digits), 0)) + digits
		digits = digits[:len(digits)-scale] + "." + digits[len(digits)-scale:]
	case n.Sign() != 0:
		digits += strings.Repeat("0", -scale)
	}
	return append(append(dst, digits...), '"')
}
