// Package lenient reads the JSON of a message into a Go value, as docs/reference/json.md describes it.
//
// It reads what package encoding/json reads, and also other spellings of names and values that have only one meaning. It walks objects
// and arrays itself, because encoding/json has no hook for names or for built-in types. Every value that it has no rule for goes to
// encoding/json.
//
//	lenient.go  arrays, maps and values of type any
//	object.go   which member of an object goes into which field
//	scalar.go   strings and bytes; number.go: numbers; time.go: times and durations
//	connect.go  the records of Kafka Connect that would leave fields empty by mistake
//	zone.go     times without a zone
//	plan.go     what is worked out once for each Go type
//	scan.go     the tokens of the JSON
package lenient

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Fault says which value of the JSON cannot be read, and why.
type Fault struct {
	Err   error
	steps []string // from the value up to the root
}

// Path is the place of the value, such as items[2].price. It is empty for the whole JSON.
func (f *Fault) Path() string {
	steps := slices.Clone(f.steps)
	slices.Reverse(steps)
	return strings.TrimPrefix(strings.Join(steps, ""), ".")
}

func faultOf(err error) *Fault {
	if err == nil {
		return nil
	}
	return &Fault{Err: err}
}

func (f *Fault) inMember(name []byte) *Fault {
	if f != nil {
		f.steps = append(f.steps, "."+string(name))
	}
	return f
}

func (f *Fault) inItem(i int) *Fault {
	if f != nil {
		f.steps = append(f.steps, "["+strconv.Itoa(i)+"]")
	}
	return f
}

// Unmarshal reads one JSON value into the zero value that into points to. The result is nil if the value was read.
func Unmarshal(src []byte, into any) *Fault { return Reader{}.Unmarshal(src, into) }

// A Reader has the options of reading.
type Reader struct {
	// MarksNoZone gives a time without a zone the location NoZone.
	MarksNoZone bool
	// NeedsFields refuses an object that lacks a field, or has null for a scalar, a struct, or a
	// type with its own reader that does not write null back. A field is optional
	// if it is a pointer or an interface, or has the option omitempty or omitzero. It also
	// refuses such a null in a list or a map, a list of another length than its array, and a time
	// without a zone, unless its field has a tag such as zone:"UTC".
	NeedsFields bool
	// Logger, if there is one, is told of an object that fills no field, once for each struct.
	Logger *slog.Logger
}

// Unmarshal is the function of that name, with the reader's options.
func (r Reader) Unmarshal(src []byte, into any) *Fault {
	src = bytes.TrimPrefix(src, []byte("\ufeff"))
	if _, own := into.(json.Unmarshaler); own && reflect.TypeOf(into).Elem() != timeType {
		return faultOf(json.Unmarshal(src, into))
	}
	s := scanner{Reader: r, src: src, hasNaN: !json.Valid(src)}
	if s.hasNaN && !json.Valid(withoutNaN(src)) {
		return faultOf(json.Unmarshal(src, new(json.RawMessage)))
	}
	v := reflect.ValueOf(into).Elem()
	return s.read(planOf(v.Type()), v)
}

// read reads the next value into v. It passes the whole value even after a fault, so that no part of the JSON is scanned again.
func (s *scanner) read(p *plan, v reflect.Value) *Fault {
	switch first := s.peek(); {
	case p.form == pointerForm && first == 'n':
		s.value()
		v.SetZero()
		return nil
	case p.form == pointerForm:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		return s.read(p.item, v.Elem())
	case p.form == structForm && first == '{':
		return s.readStruct(p, v)
	case p.form == listForm && s.enterBranch(`"array"`, '['):
		return s.leaveBranch(s.readList(p, v))
	case p.form == mapForm && p.item.form == listForm && s.enterBranch(`"map"`, '{'):
		return s.leaveBranch(s.readMap(p, v))
	case p.form == mapForm && first == '{':
		return s.readMap(p, v)
	case p.form == mapForm && first == '[':
		return s.readPairs(p, v)
	case p.form == listForm && first == '[':
		return s.readList(p, v)
	case p.form == anyForm:
		value, fault := s.readAny()
		v.SetZero()
		if value != nil {
			v.Set(reflect.ValueOf(value))
		}
		return fault
	case p.form == timeForm && (s.MarksNoZone || s.NeedsFields || s.zone != nil) && v.CanInterface():
		value := s.value()
		if err := p.readScalar(value, v); err != nil {
			return faultOf(err)
		}
		return faultOf(s.giveZone(v.Addr().Interface().(*time.Time), value))
	case p.form == ownForm && s.hasNaN && v.CanInterface(): // the method expects JSON
		return faultOf(json.Unmarshal(s.value(), v.Addr().Interface()))
	}
	return faultOf(p.readScalar(s.value(), v))
}

// enterBranch passes the beginning of {"array":[ or {"map":{, with which the worker marks a branch of an Avro union, if that comes next.
func (s *scanner) enterBranch(name string, bracket byte) bool {
	if s.peek() != '{' {
		return false
	}
	probe := *s
	if probe.enter(); !probe.more() || string(probe.name()) != name || probe.peek() != bracket {
		return false
	}
	*s = probe
	return true
}

var errNoBranch = errors.New("an object that names the branch of a union must have no other member")

// leaveBranch passes the end of that object. It returns the fault of the value in it, if there is one.
func (s *scanner) leaveBranch(fault *Fault) *Fault {
	for s.more() {
		s.value()
		fault = cmp.Or(fault, faultOf(errNoBranch))
	}
	return fault
}

// readList reads a slice or an array. As in encoding/json, an array takes as many items as it has room for.
func (s *scanner) readList(p *plan, v reflect.Value) (fault *Fault) {
	grows := v.Kind() == reflect.Slice
	v.SetZero()
	s.enter()
	i := 0
	for ; s.more(); i++ {
		if grows && fault == nil {
			v.Grow(1)
			v.SetLen(i + 1)
		}
		if i < v.Len() && fault == nil {
			fault = s.readItem(p.item, v.Index(i)).inItem(i)
		} else {
			s.value()
		}
	}
	if grows && v.IsNil() {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	}
	if s.NeedsFields && fault == nil && i != v.Len() {
		return faultOf(fmt.Errorf("it has %d items, and %s needs %d: for any number of items, use a slice", i, v.Type(), v.Len()))
	}
	return fault
}

var errNullItem = errors.New("it is null: if items may be null, make them pointers")

// readItem is read for an item of a list or a map. Only null begins with n. A struct without fields is
// the item of a set, and has no value that null could hide.
func (s *scanner) readItem(p *plan, v reflect.Value) *Fault {
	if s.NeedsFields && s.peek() == 'n' && (p.isScalar() || len(p.fields) > 0 || p.losesNull()) {
		s.value()
		return faultOf(errNullItem)
	}
	return s.read(p, v)
}

func (s *scanner) readMap(p *plan, v reflect.Value) (fault *Fault) {
	scalars := p.item.isScalar() || p.item.form == pointerForm && p.item.item.isScalar()
	if scalars && bytes.HasPrefix(s.src[s.at:], []byte(`{"map":`)) {
		// The worker marks the map of an Avro union in this way. It is no entry of the map, because the items are no objects.
		probe := *s
		if name, inner := unwrap(probe.value()); name == "map" && inner[0] == '{' {
			*s = probe
			s = &scanner{Reader: s.Reader, src: inner, zone: s.zone}
		}
	}
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	key, item := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	for s.enter(); s.more(); {
		name := s.name()
		if fault != nil {
			s.value()
			continue
		}
		key.SetZero()
		item.SetZero()
		fault = s.readItem(p.item, item)
		if err := p.readKey(name, key); err != nil {
			fault = faultOf(err)
		}
		if fault == nil {
			v.SetMapIndex(key, item)
		} else {
			fault.inMember(unquote(name))
		}
	}
	return fault
}

var errNoPair = errors.New("a map is an object, or an array of pairs such as [7,\"a\"]")

// readPairs reads a map as Kafka Connect writes it if its keys are no strings: [[7,"a"]].
func (s *scanner) readPairs(p *plan, v reflect.Value) (fault *Fault) {
	v.Set(reflect.MakeMap(v.Type()))
	s.enter()
	for i := 0; s.more(); i++ {
		if fault != nil || s.peek() != '[' {
			s.value()
			fault = cmp.Or(fault, faultOf(errNoPair).inItem(i))
			continue
		}
		key, item := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		n := 0
		for s.enter(); s.more(); n++ {
			switch {
			case n == 0 && s.peek() != 'n': // null is no key, and must not become 0
				fault = s.read(planOf(key.Type()), key)
			case n == 1 && fault == nil:
				fault = s.readItem(p.item, item)
			default:
				s.value()
				fault = cmp.Or(fault, faultOf(errNoPair))
			}
		}
		if fault == nil && (n != 2 || !key.Comparable()) {
			fault = faultOf(errNoPair)
		}
		if fault.inItem(i) == nil {
			v.SetMapIndex(key, item)
		}
	}
	return fault
}

// readKey reads the name of a member, with its quotes, as the key of a map.
func (p *plan) readKey(name []byte, key reflect.Value) error {
	if p.key != nil {
		return p.key.readScalar(name, key)
	}
	text, err := textOf(name)
	switch {
	case key.Kind() == reflect.String:
		key.SetString(text)
		return err
	case key.Kind() == reflect.Bool && (text == "true" || text == "false"):
		key.SetBool(text == "true")
		return nil
	case key.Kind() != reflect.Bool && setInteger(key, text):
		return nil
	}
	return errors.New("the name is no key of type " + key.Type().String())
}

// readAny reads the next value as encoding/json reads it into an interface.
func (s *scanner) readAny() (value any, fault *Fault) {
	switch s.peek() {
	case '{':
		members := map[string]any{}
		for s.enter(); s.more(); {
			name, err := textOf(s.name())
			member, inner := s.readAny()
			members[name] = member
			if err != nil {
				inner = faultOf(err)
			}
			if fault == nil && inner != nil {
				fault = inner.inMember([]byte(name))
			}
		}
		return members, fault
	case '[':
		items := []any{}
		for s.enter(); s.more(); {
			item, inner := s.readAny()
			if fault == nil {
				fault = inner.inItem(len(items))
			}
			items = append(items, item)
		}
		return items, fault
	}
	value, err := anyOf(s.value())
	return value, faultOf(err)
}
