package lenient

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// readScalar reads a value that is not walked: a scalar, a value of a type with its own method, or one of the wrong shape.
func (p *plan) readScalar(value []byte, v reflect.Value) error {
	if !v.CanInterface() { // an embedded struct of an unexported type that has a tag
		return json.Unmarshal(value, reflect.New(v.Type()).Interface())
	}
	if p.form == ownForm {
		if v.Type() == bigIntType && value[0] == '"' && isPlain(string(unquote(value))) { // a decimal without a fraction
			value = unquote(value)
		}
		return v.Addr().Interface().(json.Unmarshaler).UnmarshalJSON(value)
	}
	if branch, inner := unwrap(value); branch != "" && p.takesBranch(branch, inner[0], v) {
		value = inner
	}
	switch nested := value[0] == '{' || value[0] == '['; {
	case value[0] == 'n' && p.isScalar():
		return nil
	case nested && p.form == timeForm:
		return setTimeFromParts(v.Addr().Interface().(*time.Time), value)
	case nested && p.form == numberForm:
		if number, is := decimalIn(value); is {
			v.SetString(number)
			return nil
		}
	case !nested:
		if done, err := p.convert(value, v); done || err != nil {
			return err
		}
	}
	return json.Unmarshal(value, v.Addr().Interface())
}

// takesBranch reports whether the value in {"BRANCH": value}, with which the worker marks a branch of an Avro union, is one for v. Bytes
// and strings both come as JSON strings, and must not be taken for each other.
func (p *plan) takesBranch(branch string, first byte, v reflect.Value) bool {
	text := p.isScalar() || v.Addr().Type().Implements(textUnmarshalerType)
	switch {
	case branch == "int" || branch == "long" || branch == "float" || branch == "double" || branch == "boolean":
		return p.isScalar() && first != '{' && first != '['
	case first != '"': // {"bytes":1024} is an ordinary object
		return false
	case branch == "string":
		return text
	case branch == "bytes":
		return p.isScalar() && p.form != stringForm || p.isBytes(v)
	}
	named := strings.Contains(branch, ".") || branch == v.Type().Name() // an enum or a fixed type
	return named && (text || p.isBytes(v))
}

func (p *plan) isBytes(v reflect.Value) bool {
	return p.form == listForm && v.Type().Elem().Kind() == reflect.Uint8
}

// convert sets v to a JSON string, number or boolean, and reports whether it has a rule for the two.
func (p *plan) convert(value []byte, v reflect.Value) (done bool, err error) {
	quoted := value[0] == '"'
	if p.form == stringForm && quoted {
		text, err := textOf(value)
		v.SetString(text)
		return true, err
	}
	if quoted {
		value = unquote(value)
	}
	switch text := string(value); {
	case p.form == boolForm:
		v.SetBool(text == "true")
		return text == "true" || text == "false", nil
	case p.form == integerForm:
		return setWhole(v, text)
	case p.form == floatForm:
		return setFloat(v, text, quoted)
	case p.form == durationForm:
		return true, setDuration(v, text)
	case p.form == timeForm && !quoted:
		return true, fmt.Errorf("%.40s is not a time: the unit of a number is not known, so declare an integer, or use the format debezium for Debezium's JSON", text)
	case p.form == timeForm:
		return true, setTime(v.Addr().Interface().(*time.Time), value)
	case p.isBytes(v) && quoted:
		return setBytes(v, value)
	}
	return false, nil
}

// anyOf returns a JSON string, number, boolean or null as encoding/json reads it into an interface. A number that a float64 cannot hold
// keeps its digits, as a json.Number.
func anyOf(value []byte) (any, error) {
	switch value[0] {
	case '"':
		return textOf(value)
	case 't', 'f':
		return value[0] == 't', nil
	case 'n':
		return nil, nil
	}
	if last := value[len(value)-1]; last < '0' || last > '9' {
		return nil, fmt.Errorf("%s is not JSON, and only a field of a float type takes it", value)
	}
	if f, fits := parseFloat(string(value), 64, false); fits {
		return f, nil
	}
	return json.Number(value), nil
}

// setBytes reads base64 in both of its alphabets, with or without padding.
func setBytes(v reflect.Value, text []byte) (done bool, err error) {
	var data []byte
	for _, e := range []*base64.Encoding{base64.StdEncoding, base64.RawStdEncoding, base64.URLEncoding, base64.RawURLEncoding} {
		if data, err = e.AppendDecode([]byte{}, text); err == nil {
			break
		}
	}
	switch {
	case err != nil:
		return false, fmt.Errorf("%.40q is not base64: %w", text, err)
	case v.Kind() == reflect.Slice:
		v.SetBytes(data)
	case len(data) == v.Len():
		copy(v.Bytes(), data)
	default:
		return false, fmt.Errorf("it has %d bytes, not %d", len(data), v.Len())
	}
	return true, nil
}
