package lenient

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// A match says how closely the name of a member resembles that of a field. The closest member fills the field, so an object that has both
// id and _id is read as encoding/json reads it.
type match uint8

const (
	noMatch   match = iota
	sameFold        // they differ in _, - or spaces
	otherCase       // they differ only in case
	sameName
)

// A choice is the member that has filled a field so far.
type choice struct {
	match       match
	name, value []byte
	fault       *Fault
}

// readStruct reads the members of an object into the fields of v. A fault counts only at the end, because a closer member may follow.
func (s *scanner) readStruct(p *plan, v reflect.Value) *Fault {
	var room [12]choice
	choices := slices.Grow(room[:0], len(p.fields))[:len(p.fields)]
	start, ignoresPayload := s.at, false
	var unknown []byte // the name of a member without a field
	next := 0          // members usually come in the order of the fields
	for s.enter(); s.more(); {
		name := unquote(s.name())
		if next < len(p.fields) && p.fields[next].name == string(name) {
			s.fill(&p.fields[next], v, &choices[next], name, sameName)
			next++
			continue
		}
		found, how := p.find(name)
		if len(found) == 1 {
			s.fill(&p.fields[found[0]], v, &choices[found[0]], name, how)
			next = found[0] + 1
			continue
		}
		if string(name) != "@type" {
			unknown = name
		}
		switch ignored := s.value(); string(name) {
		case unavailableColumns:
			p.refuseUnavailable(ignored, choices)
		case "payload":
			ignoresPayload = true
		}
		for _, i := range found {
			if choices[i].match == noMatch {
				err := fmt.Errorf("the name fits both %s and %s: spell it as one of them", p.fields[found[0]].name, p.fields[found[1]].name)
				choices[i] = choice{name: name, fault: faultOf(err)}
			}
		}
	}
	if ignoresPayload && isUnreadEnvelope(s.src[start:s.at], choices) {
		return faultOf(errEnvelope)
	}
	for i := range choices {
		c, f := &choices[i], &p.fields[i]
		if c.fault == nil {
			continue
		}
		if c.match == sameName || c.name[0] != '_' || f.name[0] == '_' {
			return c.fault.inMember(c.name)
		}
		// Databases add members such as _id and _links. One that does not fit the field of that name was not meant for it.
		if field, err := f.in(v); err == nil && field.CanSet() {
			field.SetZero()
		}
	}
	if s.NeedsFields {
		if fault := p.findMissing(choices, unknown); fault != nil {
			return fault
		}
	}
	if unknown != nil && fillsNoField(choices) {
		return s.judgeUnfilled(p, v.Type(), s.src[start:s.at], unknown)
	}
	return nil
}

var errFlatRow = errors.New("the struct takes no key of it, as if a change of Debezium were a row, or a row a change: see docs/write/debezium.md#flat-rows")

// judgeUnfilled refuses Debezium's flat row for the struct of a change, where it would look like a
// deletion, and a change for the struct of a row. Any other object that fills no field may rightly
// have only keys that the program ignores.
func (s *scanner) judgeUnfilled(p *plan, t reflect.Type, object, unknown []byte) *Fault {
	takesChange := slices.ContainsFunc(p.fields, func(f field) bool {
		return strings.EqualFold(f.name, "after") && f.plan.form == pointerForm && f.plan.item.form == structForm
	})
	var change struct {
		Op    json.RawMessage `json:"op"`
		After json.RawMessage `json:"after"`
	}
	if takesChange || bytes.Contains(object, []byte(`"after"`)) && json.Unmarshal(object, &change) == nil && change.Op != nil && change.After != nil {
		return faultOf(errFlatRow)
	}
	if s.Logger != nil && p.isFirstWarning(s.Logger) {
		s.Logger.Warn("an object fills no field of its struct, so all fields are empty (this is logged once): compare the struct with a record",
			"type", t.String(), "field", fmt.Sprintf("%.100s", unknown))
	}
	return nil
}

// findMissing also names a member without a field, if there is one, because that may be the misspelt one.
func (p *plan) findMissing(choices []choice, unknown []byte) *Fault {
	const advice = "if the field is optional, make it a pointer, or add omitempty to its tag. If the struct is of a library, declare your own"
	for i := range choices {
		var err error
		switch c, f := &choices[i], &p.fields[i]; {
		case f.isOptional:
		case c.match == noMatch && unknown != nil:
			err = fmt.Errorf("it is missing, and no field takes the key %.100q: compare the names, and "+advice, unknown)
		case c.match == noMatch:
			err = errors.New("it is missing: " + advice)
		case string(c.value) == "null" && (f.plan.isScalar() || f.plan.form == structForm || f.plan.losesNull()):
			err = errors.New("it is null: " + advice)
		}
		if err != nil {
			return faultOf(err).inMember([]byte(p.fields[i].name))
		}
	}
	return nil
}

func (p *plan) isFirstWarning(log *slog.Logger) bool {
	_, warned := p.warned.LoadOrStore(log, true)
	return !warned
}

func fillsNoField(choices []choice) bool {
	return len(choices) > 0 && !slices.ContainsFunc(choices, func(c choice) bool { return c.match != noMatch })
}

// find returns the fields that a member may be meant for.
func (p *plan) find(name []byte) (found []int, how match) {
	var room [64]byte
	folded := fold(room[:0], name)
	found = p.byFold[string(folded)]
	for k, i := range found {
		if p.fields[i].name == string(name) {
			return found[k : k+1], sameName
		}
	}
	if len(folded) == 0 {
		return nil, noMatch
	}
	equal := func(i int) bool { return strings.EqualFold(p.fields[i].name, string(name)) }
	if len(found) > 1 { // such as user_name and username, of which Protobuf's userName means the first
		words := wordsOf(string(name))
		same := slices.DeleteFunc(slices.Clone(found), func(i int) bool { return wordsOf(p.fields[i].name) != words })
		if len(same) > 0 {
			found = same
		}
	}
	if k := slices.IndexFunc(found, equal); k >= 0 { // the field that encoding/json fills
		return found[k : k+1], otherCase
	}
	if len(found) == 1 && p.fields[found[0]].name[0] == '_' && unicode.IsLower(rune(name[0])) {
		return nil, noMatch // id is not meant for _id, which Protobuf spells Id
	}
	return found, sameFold
}

// fill reads the next value into a field of v, unless a closer member has filled the field.
func (s *scanner) fill(f *field, v reflect.Value, c *choice, name []byte, how match) {
	if how < c.match {
		s.value()
		return
	}
	if how == c.match && !bytes.Equal(name, c.name) {
		if !bytes.Equal(s.value(), c.value) {
			c.fault = faultOf(fmt.Errorf("%.100s is there too, with another value, and both fit the field %s", name, f.name))
		}
		return
	}
	v, err := f.in(v)
	if err != nil {
		s.value()
		c.fault = faultOf(err)
		return
	}
	if how > c.match {
		if c.match != noMatch && v.CanSet() {
			v.SetZero()
		}
		*c = choice{match: how, name: name}
	}
	s.peek()
	start := s.at
	if fault := s.readField(f, v); c.fault == nil {
		c.fault = fault
	}
	c.value = s.src[start:s.at]
}

var errUnexported = errors.New("the field is in an embedded struct of an unexported type, which cannot be set: export the type")

// in returns the field of a struct, and makes the embedded structs on the way to it.
func (f *field) in(v reflect.Value) (reflect.Value, error) {
	for n, i := range f.index {
		if n > 0 && v.Kind() == reflect.Pointer {
			if v.IsNil() {
				v.Set(reflect.New(v.Type().Elem()))
			}
			v = v.Elem()
		}
		v = v.Field(i)
		if !v.CanSet() && v.Kind() == reflect.Pointer {
			return v, errUnexported
		}
	}
	return v, nil
}

// readField is read with the option "string" of the field's tag, and its zone.
func (s *scanner) readField(f *field, v reflect.Value) *Fault {
	if f.zone != nil {
		defer func(outer *time.Location) { s.zone = outer }(s.zone)
		s.zone = f.zone
	}
	if f.quoted == nil {
		return s.read(f.plan, v)
	}
	p := f.plan
	if p.form == pointerForm {
		p = p.item
	}
	probe := *s
	if p.isScalar() && p.form != stringForm && probe.read(f.plan, v) == nil {
		*s = probe
		return nil
	}
	holder := reflect.New(f.quoted)
	err := json.Unmarshal(slices.Concat([]byte(`{"V":`), s.value(), []byte("}")), holder.Interface())
	v.Set(holder.Elem().Field(0))
	return faultOf(err)
}

// fold appends a name without _, - and spaces, and with one letter for all that differ only in case.
func fold(dst, name []byte) []byte {
	for _, c := range string(name) {
		switch {
		case c == '_' || c == '-' || c == ' ':
			continue
		case c >= 'a' && c <= 'z':
			c -= 'a' - 'A'
		case c >= utf8.RuneSelf:
			for other := unicode.SimpleFold(c); other > c; other = unicode.SimpleFold(c) {
				c = other
			}
			c = unicode.SimpleFold(c) // the smallest one follows the largest
		}
		dst = utf8.AppendRune(dst, c)
	}
	return dst
}

// wordsOf spells a name in snake case, so that userName, UserName and user-name are the same.
func wordsOf(name string) string {
	var words strings.Builder
	before := '_'
	for _, c := range name {
		if c == '-' || c == ' ' {
			c = '_'
		}
		if unicode.IsUpper(c) && !unicode.IsUpper(before) && before != '_' {
			words.WriteByte('_')
		}
		words.WriteRune(unicode.ToLower(c))
		before = c
	}
	return words.String()
}
