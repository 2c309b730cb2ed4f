package statefile

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Value is one state of one address, or one entry of a map.
type Value struct {
	Address protocol.Address
	State   string
	state.Value
	Expires time.Time // zero: never
	// Key is the stored key of an entry, and nil for a state. The Type of an entry is that of its map.
	Key *string

	strayKey bool // the line of this state has a key, which may have been meant for a map
}

// line is a value in a file. Bytes are what is imported; Value is for people and other programs, and for lines that they have written.
// If both are there, they must say the same.
type line struct {
	Function string          `json:"function"`
	ID       *id             `json:"id"`
	State    string          `json:"state"`
	Type     string          `json:"type"`
	Value    json.RawMessage `json:"value,omitempty"`
	Bytes    []byte          `json:"bytes"`
	Expires  *moment         `json:"expires,omitempty"`
	// An entry of a map has these three in place of Type.
	Key       json.RawMessage `json:"key,omitempty"`
	KeyType   string          `json:"keyType,omitempty"`
	EntryType string          `json:"entryType,omitempty"`
	// ValueFormat says whether Value is the JSON that is stored, or a text whose content is stored. "open" could be either.
	ValueFormat string `json:"valueFormat,omitempty"`
	// Binary has the texts above that are not UTF-8, by their names: JSON cannot carry them. It also has an odd key, as it is stored.
	Binary map[string][]byte `json:"binary,omitempty"`
	// Export is only in the first line of a file, which has no value.
	Export *Header `json:"export,omitempty"`
	// Backup is in the first line of a file that is something else.
	Backup int `json:"backup,omitempty"`
}

// AppendLine appends the line of a value, without its end. It writes what json.Marshal would, in a fraction of the time.
func AppendLine(dst []byte, v *Value) []byte {
	fn := v.Address.Type.String()
	dst = appendText(append(dst, `{"function":`...), fn)
	dst = appendText(append(dst, `,"id":`...), v.Address.ID)
	dst = appendText(append(dst, `,"state":`...), v.State)
	if v.Key == nil {
		dst = appendText(append(dst, `,"type":`...), v.Type)
	} else {
		keyType, entryType := mapstate.SplitType(v.Type)
		dst = appendText(append(dst, `,"key":`...), v.ShownKey())
		dst = appendText(append(dst, `,"keyType":`...), keyType)
		dst = appendText(append(dst, `,"entryType":`...), entryType)
	}
	if value, format := shown(new(v.content())); value != nil {
		dst = append(append(dst, `,"value":`...), value...)
		if format != "" {
			dst = appendText(append(dst, `,"valueFormat":`...), format)
		}
	}
	dst = base64.StdEncoding.AppendEncode(append(dst, `,"bytes":"`...), v.Bytes)
	dst = append(dst, '"')
	if !v.Expires.IsZero() {
		dst = v.Expires.UTC().AppendFormat(append(dst, `,"expires":"`...), momentLayout)
		dst = append(dst, '"')
	}
	if binary := binaryTexts(fn, v); binary != nil {
		dst = append(append(dst, `,"binary":`...), binary...)
	}
	return append(dst, '}')
}

// binaryTexts returns line.Binary as JSON, or nil if the value needs none.
func binaryTexts(fn string, v *Value) []byte {
	if utf8.ValidString(fn) && utf8.ValidString(v.Address.ID) && utf8.ValidString(v.State) && utf8.ValidString(v.Type) && !v.HasOddKey() {
		return nil
	}
	binary := map[string][]byte{}
	if v.HasOddKey() {
		binary["key"] = []byte(*v.Key)
	}
	texts := map[string]string{"function": fn, "id": v.Address.ID, "state": v.State}
	if v.Key == nil {
		texts["type"] = v.Type
	} else {
		texts["keyType"], texts["entryType"] = mapstate.SplitType(v.Type)
	}
	for name, text := range texts {
		if !utf8.ValidString(text) {
			binary[name] = []byte(text)
		}
	}
	b, _ := json.Marshal(binary) // which has an answer for every such map
	return b
}

// appendText appends a text in quotes.
func appendText(dst []byte, text string) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c >= utf8.RuneSelf || c == '"' || c == '\\' {
			return append(dst, quoted(text)...)
		}
	}
	return append(append(append(dst, '"'), text...), '"')
}

func (l *line) texts() map[string]*string {
	return map[string]*string{
		"function": &l.Function, "id": (*string)(l.ID), "state": &l.State, "type": &l.Type, "keyType": &l.KeyType, "entryType": &l.EntryType,
		"key": new(string), // storedKey reads it
	}
}

// value is the reverse of AppendLine.
func (l *line) value() (*Value, error) {
	if l.Backup != 0 {
		return nil, errors.New("the file is a backup: bring it back with statefun-kafka restore")
	}
	if l.ID == nil {
		return nil, errors.New("the id is missing")
	}
	if len(l.Binary) > 0 {
		texts := l.texts()
		for name, b := range l.Binary {
			if texts[name] == nil {
				return nil, fmt.Errorf("binary: there is no text called %q", name)
			}
			*texts[name] = string(b)
		}
	}
	if l.KeyType != "" || l.EntryType != "" || l.Type == "" && l.hasKey() {
		return l.entry()
	}
	if err := l.checkNoMapRow(); err != nil {
		return nil, err
	}
	v, err := l.state()
	if err == nil {
		v.strayKey = l.hasKey()
	}
	return v, err
}

// state reads the fields that states and entries have in common.
func (l *line) state() (*Value, error) {
	fn, err := protocol.ParseTypeName(l.Function)
	switch {
	case err != nil:
		return nil, fmt.Errorf("function: %w", err)
	case l.State == "":
		return nil, errors.New("the name of the state is missing")
	case l.Type == "":
		return nil, errors.New("the type is missing, like io.statefun.types/string")
	case l.ValueFormat != "" && l.ValueFormat != formatJSON && l.ValueFormat != formatText:
		return nil, fmt.Errorf("valueFormat is %q: use %s or %s", l.ValueFormat, formatJSON, formatText)
	}
	v := &Value{Address: protocol.Address{Type: fn, ID: string(*l.ID)}, State: l.State, Value: state.Value{Type: l.Type, Bytes: l.Bytes}}
	if l.Expires != nil {
		v.Expires = l.Expires.Time
	}
	if l.Bytes != nil {
		return v, l.checkEdited(&v.Value)
	}
	if err := CheckType(l.Type); err != nil {
		return nil, err
	}
	v.Bytes, err = l.bytesOfValue()
	return v, err
}

// CheckType finds types that no SDK has, before values are made of them.
func CheckType(typename string) error {
	if _, err := protocol.ParseTypeName(typename); err != nil {
		return fmt.Errorf("type: %w", err)
	}
	if strings.HasPrefix(typename, protocol.SimpleTypes+"/") && !protocol.IsSimpleType(typename) {
		return fmt.Errorf("%s is not a type of the SDKs: use %s", typename, strings.Join(protocol.SimpleTypeNames(), ", "))
	}
	return mapstate.CheckPlainWrite("", typename)
}

// id may be a number for other programs.
type id string

// UnmarshalJSON is json.Unmarshaler's.
func (i *id) UnmarshalJSON(b []byte) error {
	text, err := textOf(b)
	if err == nil && text != "" && strings.ContainsRune("{[", rune(text[0])) && b[0] != '"' {
		err = errors.New("id is not a text")
	}
	*i = id(text)
	return err
}

// textOf is the text of a JSON string, or of another value as it stands there.
func textOf(value json.RawMessage) (text string, err error) {
	text = strings.TrimSpace(string(value))
	if strings.HasPrefix(text, `"`) {
		err = json.Unmarshal(value, &text)
	}
	return text, err
}

// moment is a time in a file: RFC 3339, to the millisecond. Others write it in other ways, which are understood.
type moment struct{ time.Time }

// momentLayout is how this program writes it.
const momentLayout = "2006-01-02T15:04:05.000Z"

// UnmarshalJSON is json.Unmarshaler's. A time without a zone is UTC, a number is milliseconds since 1970.
func (m *moment) UnmarshalJSON(b []byte) error {
	var ms int64
	if json.Unmarshal(b, &ms) == nil {
		m.Time = time.UnixMilli(ms).UTC()
		return nil
	}
	var text string
	if err := json.Unmarshal(b, &text); err != nil {
		return err
	}
	for _, zoned := range []string{text, text + "Z"} {
		if t, ok := protocol.ParseZonedTime(zoned); ok {
			m.Time = t.UTC()
			return nil
		}
	}
	return fmt.Errorf("%q is not a time like 2026-12-31T23:59:59Z", text)
}
