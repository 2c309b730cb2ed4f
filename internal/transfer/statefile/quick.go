package statefile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"time"
	"unicode/utf8"
)

// quick takes a line apart that looks as AppendLine writes it.
type quick struct{ rest []byte }

// parse is json.Unmarshal in a fraction of the time, for plain lines in the order of AppendLine. It reports false for any other line,
// which may be as good.
func (l *line) parse(text []byte) bool {
	q := quick{text}
	function, ok1 := q.text(`{"function":`)
	name, ok2 := q.text(`,"id":`)
	state, ok3 := q.text(`,"state":`)
	if !ok1 || !ok2 || !ok3 || !l.parseTypes(&q) {
		return false
	}
	l.Function, l.ID, l.State = string(function), (*id)(new(string)), string(state)
	*l.ID = id(name)
	if q.cut(`,"value":`) {
		end := bytes.IndexByte(q.rest, ',')
		if end < 0 {
			end = len(q.rest) - 1 // the closing brace
		}
		if end < 1 || !json.Valid(q.rest[:end]) { // a text or an object with a comma, too
			return false
		}
		l.Value, q.rest = bytes.Clone(q.rest[:end]), q.rest[end:]
	}
	if format, is := q.text(`,"valueFormat":`); is {
		l.ValueFormat = string(format)
	}
	if b, is := q.text(`,"bytes":`); is {
		l.Bytes = make([]byte, 0, base64.StdEncoding.DecodedLen(len(b)))
		var err error
		if l.Bytes, err = base64.StdEncoding.AppendDecode(l.Bytes, b); err != nil {
			return false
		}
	}
	if t, is := q.text(`,"expires":`); is {
		at, err := time.Parse(time.RFC3339Nano, string(t))
		if err != nil {
			return false
		}
		l.Expires = &moment{at.UTC()}
	}
	return string(q.rest) == "}"
}

// parseTypes reads the type of a state, or the key and the types of an entry.
func (l *line) parseTypes(q *quick) bool {
	if typename, is := q.text(`,"type":`); is {
		l.Type = string(typename)
		return true
	}
	key, ok1 := q.text(`,"key":`)
	keyType, ok2 := q.text(`,"keyType":`)
	entryType, ok3 := q.text(`,"entryType":`)
	l.Key, l.KeyType, l.EntryType = appendText(nil, string(key)), string(keyType), string(entryType)
	return ok1 && ok2 && ok3
}

func (q *quick) cut(key string) bool {
	rest, is := bytes.CutPrefix(q.rest, []byte(key))
	if is {
		q.rest = rest
	}
	return is
}

// text is the text behind a key, if it has no escapes and is ASCII.
func (q *quick) text(key string) (text []byte, is bool) {
	if !bytes.HasPrefix(q.rest, []byte(key)) || len(q.rest) == len(key) || q.rest[len(key)] != '"' {
		return nil, false
	}
	rest := q.rest[len(key)+1:]
	for i, c := range rest {
		switch {
		case c == '"':
			q.rest = rest[i+1:]
			return rest[:i], true
		case c < ' ' || c == '\\' || c >= utf8.RuneSelf:
			return nil, false
		}
	}
	return nil, false
}
