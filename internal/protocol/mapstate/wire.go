package mapstate

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// The messages are protobuf, with these fields. Keys and bounds are bytes, as End is no text.
//
//	Entry    1 key, 2 value (optional: an entry without the field is a deletion)
//	Span     1 start, 2 stop
//	Range    1 start, 2 stop, 3 limit, 4 reverse
//	View     1 repeated Entry, 2 repeated Span, 3 asked
//	Changes  1 repeated Entry, 2 clear
//	Read     1 map, 2 repeated key, 3 repeated Range
//	Wanted   1 repeated Read, 2 messages
//
// The values that a parser returns are views of its input. Its keys are copies.

// Append appends the encoded view.
func (v *View) Append(dst []byte) []byte {
	dst = appendEntries(dst, v.Entries)
	var span []byte
	for _, s := range v.Covered {
		span = s.append(span[:0])
		dst = appendBytes(dst, 2, span)
	}
	return appendNumber(dst, 3, protowire.EncodeBool(v.Asked))
}

// ParseView is the reverse of View.Append.
func ParseView(b []byte) (v View, err error) {
	err = eachField(b, func(f protofield.Field) error {
		switch {
		case f.IsBytes(1):
			return parseEntry(f.Value, &v.Entries)
		case f.IsBytes(2):
			r, err := parseRange(f.Value)
			v.Covered = append(v.Covered, r.Span)
			return err
		case f.IsVarint(3):
			v.Asked = f.Varint() != 0
		}
		return nil
	})
	return v, err
}

// Append appends the encoded changes.
func (c *Changes) Append(dst []byte) []byte {
	return appendNumber(appendEntries(dst, c.Entries), 2, protowire.EncodeBool(c.Clear))
}

// ParseChanges is the reverse of Changes.Append. It refuses a key that no map can have, and a field
// that it does not know, because that change would be lost.
func ParseChanges(b []byte) (c Changes, err error) {
	err = eachField(b, func(f protofield.Field) error {
		switch {
		case f.IsBytes(1):
			return parseEntry(f.Value, &c.Entries)
		case f.IsVarint(2):
			c.Clear = f.Varint() != 0
			return nil
		}
		return unknownField(f)
	})
	return c, err
}

// Append appends the encoded answer.
func (w *Wanted) Append(dst []byte) []byte {
	for _, r := range w.Reads {
		read := appendBytes(nil, 1, r.Map)
		for _, key := range r.Keys {
			read = appendBytes(read, 2, key)
		}
		for _, asked := range r.Ranges {
			encoded := appendNumber(asked.append(nil), 3, uint64(asked.Limit))
			read = appendBytes(read, 3, appendNumber(encoded, 4, protowire.EncodeBool(asked.Reverse)))
		}
		dst = appendBytes(dst, 1, read)
	}
	return appendNumber(dst, 2, uint64(w.Messages))
}

// ParseWanted is the reverse of Wanted.Append.
func ParseWanted(b []byte) (w Wanted, err error) {
	err = eachField(b, func(f protofield.Field) error {
		switch {
		case f.IsBytes(1):
			r, err := parseRead(f.Value)
			w.Reads = append(w.Reads, r)
			return err
		case f.IsVarint(2):
			w.Messages = countOf(f)
		}
		return nil
	})
	return w, err
}

func parseRead(b []byte) (r Read, err error) {
	err = eachField(b, func(f protofield.Field) error {
		switch {
		case f.IsBytes(1):
			r.Map = string(f.Value)
		case f.IsBytes(2):
			r.Keys = append(r.Keys, string(f.Value))
			return CheckKey(r.Keys[len(r.Keys)-1])
		case f.IsBytes(3):
			asked, err := parseRange(f.Value)
			if err == nil && asked.Limit == 0 {
				err = errors.New("a range needs a limit above 0")
			}
			r.Ranges = append(r.Ranges, asked)
			return err
		}
		return nil
	})
	if err != nil {
		return r, fmt.Errorf("map %q: %w", r.Map, err)
	}
	return r, nil
}

func parseRange(b []byte) (r Range, err error) {
	err = eachField(b, func(f protofield.Field) error {
		switch {
		case f.IsBytes(1):
			r.Start = string(f.Value)
		case f.IsBytes(2):
			r.Stop = string(f.Value)
		case f.IsVarint(3):
			r.Limit = countOf(f)
		case f.IsVarint(4):
			r.Reverse = f.Varint() != 0
		}
		return nil
	})
	if err == nil && (strings.ContainsRune(r.Start, 0) || strings.ContainsRune(r.Stop, 0)) {
		err = errors.New("the bounds of a range cannot have NUL")
	}
	return r, err
}

func parseEntry(b []byte, list *[]Entry) error {
	var e Entry
	err := eachField(b, func(f protofield.Field) error {
		switch {
		case f.IsBytes(1):
			e.Key = string(f.Value)
			return CheckKey(e.Key)
		case f.IsBytes(2):
			e.Value = f.Value
			return nil
		}
		return unknownField(f)
	})
	*list = append(*list, e)
	return err
}

func unknownField(f protofield.Field) error {
	return fmt.Errorf("this version does not know the field %d of a map's entries: upgrade it", f.Number)
}

// countOf caps a count at a number that no batch or range can reach.
func countOf(f protofield.Field) int { return int(min(f.Varint(), math.MaxInt32)) }

func eachField(b []byte, visit func(protofield.Field) error) (err error) {
	for len(b) > 0 && err == nil {
		var f protofield.Field
		if f, b, err = protofield.Next(b); err == nil {
			err = visit(f)
		}
	}
	return err
}

func (s Span) append(dst []byte) []byte { return appendBytes(appendBytes(dst, 1, s.Start), 2, s.Stop) }

func appendEntries(dst []byte, entries []Entry) []byte {
	var entry []byte
	for _, e := range entries {
		entry = appendBytes(entry[:0], 1, e.Key)
		if e.Value != nil {
			entry = appendBytes(entry, 2, e.Value)
		}
		dst = appendBytes(dst, 1, entry)
	}
	return dst
}

func appendBytes[T string | []byte](dst []byte, number protowire.Number, value T) []byte {
	return append(protowire.AppendVarint(protowire.AppendTag(dst, number, protowire.BytesType), uint64(len(value))), value...)
}

func appendNumber(dst []byte, number protowire.Number, n uint64) []byte {
	if n == 0 {
		return dst
	}
	return protowire.AppendVarint(protowire.AppendTag(dst, number, protowire.VarintType), n)
}
