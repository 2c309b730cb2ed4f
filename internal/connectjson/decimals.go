package connectjson

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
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
	scanner
	copied int // bytes of in that out stands for
	out    []byte
	limit  int // of out
}

func withDecimals(payload []byte, t *schemaType, limit int) ([]byte, error) {
	w := decimalWriter{scanner: scanner{in: payload}, out: make([]byte, 0, len(payload)+32), limit: limit}
	if err := w.value(t); err != nil {
		return nil, w.withPath(err)
	}
	return append(w.out, payload[w.copied:]...), nil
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
			return w.decimal(t, start, quoted)
		}
	default:
		w.word()
	}
	return nil
}

func (w *decimalWriter) object(t *schemaType) error {
	for w.at++; w.next() != '}'; {
		name := w.quoted()
		if err := w.value(t.member(name)); err != nil {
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
		if err := w.value(t.item(i)); err != nil {
			w.path = append(w.path, strconv.Itoa(i))
			return err
		}
	}
	w.at++
	return nil
}

// decimal replaces the string that was read last, and began at start.
func (w *decimalWriter) decimal(t *schemaType, start int, quoted []byte) (err error) {
	w.out, err = t.logical(append(w.out, w.in[w.copied:start]...), quoted)
	w.copied = w.at
	if len(w.out) > w.limit {
		return ErrTooLarge
	}
	return err
}

// decimalOf returns the type of the decimals with a scale.
func decimalOf(scale int) logicalType {
	return func(dst, value []byte) ([]byte, error) {
		if value[0] != '"' { // With decimal.format=NUMERIC, it has its digits already.
			return append(dst, value...), nil
		}
		var room [24]byte
		text := unquote(value)
		number, err := base64.StdEncoding.AppendDecode(room[:0], text)
		switch {
		case err != nil && isNumber(text): // not of Connect, but it has only one meaning
			return append(dst, value...), nil
		case err != nil || len(number) == 0:
			return nil, fmt.Errorf("%.40q is no decimal in base64", text)
		case len(number) > maxDecimalBytes:
			return nil, fmt.Errorf("a decimal of %d bytes, %d are allowed", len(number), maxDecimalBytes)
		case scale > maxScale || scale < -maxScale:
			return nil, fmt.Errorf("the schema of the decimal needs the parameter scale, from -%d to %[1]d", maxScale)
		}
		return appendScaled(dst, number, scale), nil
	}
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
