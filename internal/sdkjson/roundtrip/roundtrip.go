// Package roundtrip keeps a Go value as it would come back from JSON, without encoding it.
//
// Code that changes a value can leave things in it that JSON does not keep. The most important one
// is shared memory: two pointers to one variable, a pointer to another field, or a slice of a global.
// A decoded value shares nothing, so each pointer, slice or map that is not the decoded one is copied.
// Those in the elements of a collection are always copied, because elements have no fixed places.
package roundtrip

import (
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
)

// A Plan says how values of one type are settled.
type Plan struct {
	root       step
	references int
}

// A step settles a part of a value, and reports whether it could. It is nil if there is nothing to do.
type step func(v reflect.Value, m *Memory) bool

// Memory is what one value owns: the target of each of its pointers, slices and maps.
type Memory struct {
	owned   []unsafe.Pointer
	decoded bool // All memory is the value's own, and is being noted.
}

// PlanOf returns nil for a type whose values must go through JSON itself: one with a part that JSON
// leaves out or that has its own encoding, or one that contains itself.
func PlanOf(t reflect.Type) *Plan {
	var p planner
	root := p.plan(t)
	if p.refused {
		return nil
	}
	return &Plan{root, p.references}
}

// Own notes the memory of a value that has just been decoded. v is a pointer.
func (p *Plan) Own(v any) Memory {
	if p.references == 0 {
		return Memory{}
	}
	m := Memory{owned: make([]unsafe.Pointer, p.references), decoded: true}
	p.Settle(v, &m)
	m.decoded = false
	return m
}

// Settle makes a value what JSON would make of it. v is a pointer. The result is false if only JSON
// can do that. The texts and floats of a large collection are not looked at: see ChangedText.
func (p *Plan) Settle(v any, m *Memory) bool {
	return p.root == nil || p.root(reflect.ValueOf(v).Elem(), m)
}

// fewElements is the size up to which the texts and floats of a collection are looked at.
const fewElements = 16

// ChangedText is what encoding/json writes for a byte that is not UTF-8.
const ChangedText = `\ufffd`

type planner struct {
	references int // outside of collections
	inElement  bool
	changes    int // how many steps so far may change a value
	outer      []reflect.Type
	refused    bool
}

func (p *planner) refuse() step {
	p.refused = true
	return nil
}

func (p *planner) plan(t reflect.Type) step {
	if t == reflect.TypeFor[time.Time]() {
		p.changes++
		return settleTime
	}
	if p.refused || jsontype.HasOwnEncoding(t) || t == reflect.TypeFor[json.Number]() || slices.Contains(p.outer, t) {
		return p.refuse()
	}
	p.outer = append(p.outer, t)
	defer func() { p.outer = p.outer[:len(p.outer)-1] }()
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Bool || zero.CanInt() || zero.CanUint():
		return nil
	case zero.CanFloat():
		return isKeptFloat
	case t.Kind() == reflect.String:
		return func(v reflect.Value, _ *Memory) bool { return utf8.ValidString(v.String()) }
	case t.Kind() == reflect.Struct:
		return p.planStruct(t)
	case t.Kind() == reflect.Array:
		return p.planElements(t)
	case t.Kind() == reflect.Slice:
		return p.planReference(endOfSlice, copySlice, p.planElements(t))
	case t.Kind() == reflect.Map:
		return p.planReference(reflect.Value.UnsafePointer, copyMap, p.planEntries(t))
	case t.Kind() == reflect.Pointer && !isReference(t.Elem()): // A pointer to nil would come back as nil.
		target := p.plan(t.Elem())
		return p.planReference(reflect.Value.UnsafePointer, copyPointer, func(v reflect.Value, m *Memory) bool { return target == nil || target(v.Elem(), m) })
	}
	return p.refuse()
}

func isReference(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map
}

// planReference copies memory that the value has not had in this place before.
func (p *planner) planReference(identify func(reflect.Value) unsafe.Pointer, clone func(reflect.Value) reflect.Value, inner step) step {
	p.changes++
	if p.inElement {
		return func(v reflect.Value, m *Memory) bool {
			if v.IsNil() {
				return true
			}
			v.Set(clone(v))
			return inner == nil || inner(v, m)
		}
	}
	place := p.references
	p.references++
	return func(v reflect.Value, m *Memory) bool {
		if !v.IsNil() && !m.decoded && identify(v) != m.owned[place] {
			v.Set(clone(v))
		}
		m.owned[place] = identify(v)
		return v.IsNil() || inner == nil || inner(v, m)
	}
}

func (p *planner) planStruct(t reflect.Type) step {
	if slices.ContainsFunc(lenient.Fields(t), func(f lenient.Field) bool { return f.Hidden }) {
		return p.refuse()
	}
	var steps []step
	for f := range t.Fields() {
		if settle := p.planField(f); settle != nil {
			steps = append(steps, func(v reflect.Value, m *Memory) bool { return settle(v.Field(f.Index[0]), m) })
		}
	}
	if steps == nil {
		return nil
	}
	return func(v reflect.Value, m *Memory) bool {
		return !slices.ContainsFunc(steps, func(settle step) bool { return !settle(v, m) })
	}
}

func (p *planner) planField(f reflect.StructField) step {
	kind, isTime := f.Type.Kind(), f.Type == reflect.TypeFor[time.Time]()
	options := strings.Split(f.Tag.Get("json"), ",")[1:]
	hasIsZero := func(t reflect.Type) bool { return t.Implements(reflect.TypeFor[interface{ IsZero() bool }]()) }
	switch {
	case f.Tag.Get("json") == "-" || !f.IsExported() && !f.Anonymous,
		f.Anonymous && (kind != reflect.Struct || isTime),
		slices.Contains(options, "omitzero") && !isTime && (hasIsZero(f.Type) || hasIsZero(reflect.PointerTo(f.Type))):
		return p.refuse()
	}
	settle := p.plan(f.Type)
	if !slices.Contains(options, "omitempty") || kind != reflect.Slice && kind != reflect.Map {
		return settle
	}
	return func(v reflect.Value, m *Memory) bool {
		if v.Len() == 0 {
			v.SetZero()
		}
		return settle(v, m)
	}
}

// planElement also returns the size up to which a collection is looked at. Elements with times or
// references are always looked at, because nothing in the JSON would show later what they have lost.
func (p *planner) planElement(t reflect.Type) (settle step, most int) {
	before := *p
	p.inElement = true
	settle = p.plan(t)
	p.inElement = before.inElement
	if p.changes > before.changes {
		return settle, math.MaxInt
	}
	return settle, fewElements
}

func (p *planner) planElements(t reflect.Type) step {
	settle, most := p.planElement(t.Elem())
	if settle == nil {
		return nil
	}
	return func(v reflect.Value, m *Memory) bool {
		if m.decoded || v.Len() > most {
			return true
		}
		for i := range v.Len() {
			if !settle(v.Index(i), m) {
				return false
			}
		}
		return true
	}
}

func (p *planner) planEntries(t reflect.Type) step {
	if key := reflect.Zero(t.Key()); jsontype.HasOwnEncoding(t.Key()) || key.Kind() != reflect.String && !key.CanInt() && !key.CanUint() {
		return p.refuse()
	}
	checkKey := p.plan(t.Key())
	settle, most := p.planElement(t.Elem())
	if checkKey == nil && settle == nil {
		return nil
	}
	return func(v reflect.Value, m *Memory) bool {
		if m.decoded || v.Len() > most {
			return true
		}
		key, element := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		for entries := v.MapRange(); entries.Next(); {
			key.SetIterKey(entries)
			element.SetIterValue(entries)
			if checkKey != nil && !checkKey(key, m) || settle != nil && !settle(element, m) {
				return false
			}
			if most > fewElements { // The step may have changed the element.
				v.SetMapIndex(key, element)
			}
		}
		return true
	}
}
