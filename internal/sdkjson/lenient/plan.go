package lenient

import (
	"encoding"
	"encoding/json"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
)

// A form is a group of Go types that are read in the same way.
type form uint8

const (
	otherForm form = iota // left to encoding/json
	ownForm               // has an UnmarshalJSON method
	pointerForm
	structForm
	mapForm
	listForm
	anyForm
	boolForm // the scalars begin here
	stringForm
	numberForm // json.Number
	integerForm
	floatForm
	timeForm
	durationForm
)

// A plan is what reading needs to know of a Go type.
type plan struct {
	form   form
	item   *plan        // of a pointer, a list or a map
	key    *plan        // of a map whose keys have an UnmarshalText method
	own    reflect.Type // a type that reads itself, unless it is a slice or a map, which may be null
	fields []field
	byFold map[string][]int // into fields, by the result of fold
	warned sync.Map         // has each logger that was told of an object that fills no field
}

func (p *plan) isScalar() bool { return p.form >= boolForm }

// losesNull reports whether a type that reads itself takes null for another value, as decimal types take it for 0.
func (p *plan) losesNull() (loses bool) {
	if p.own == nil {
		return false
	}
	defer func() { loses = recover() != nil || loses }() // A writer need not expect a zero value.
	value := reflect.New(p.own).Interface()
	if json.Unmarshal([]byte("null"), value) != nil {
		return true
	}
	text, _ := json.Marshal(value)
	return string(text) != "null"
}

// A field is a field of a struct, or of a struct that is embedded in it.
type field struct {
	name       string
	tagged     bool
	isOptional bool // see Reader.NeedsFields
	index      []int
	plan       *plan
	zone       *time.Location // see ZoneOf
	quoted     reflect.Type   // if the tag has the option "string": a struct with only this field, under the name V
}

var (
	timeType            = reflect.TypeFor[time.Time]()
	bigIntType          = reflect.TypeFor[big.Int]()
	unmarshalerType     = reflect.TypeFor[json.Unmarshaler]()
	textUnmarshalerType = reflect.TypeFor[encoding.TextUnmarshaler]()

	formOfType = map[reflect.Type]form{timeType: timeForm, reflect.TypeFor[time.Duration](): durationForm, reflect.TypeFor[json.Number](): numberForm}

	plans sync.Map // of *plan, by reflect.Type
)

func planOf(t reflect.Type) *plan {
	p, known := plans.Load(t)
	if !known {
		p, _ = plans.LoadOrStore(t, planner{}.plan(t))
	}
	return p.(*plan)
}

// A planner has the plans that are being made, so that a type may contain itself.
type planner map[reflect.Type]*plan

func (all planner) plan(t reflect.Type) *plan {
	if p := all[t]; p != nil {
		return p
	}
	p := &plan{form: formOf(t)}
	all[t] = p
	switch p.form {
	case ownForm, otherForm:
		if kind := t.Kind(); kind != reflect.Slice && kind != reflect.Map {
			p.own = t
		}
	case structForm:
		all.planStruct(p, t)
	case pointerForm, listForm, mapForm:
		p.item = all.plan(t.Elem())
	}
	if p.form == mapForm && reflect.PointerTo(t.Key()).Implements(textUnmarshalerType) {
		p.key = all.plan(t.Key())
	}
	return p
}

func formOf(t reflect.Type) form {
	if known, is := formOfType[t]; is {
		return known
	}
	// An unnamed struct has the methods of what it embeds, but encoding/json calls them only through a pointer.
	switch named := t.Name() != ""; {
	case named && reflect.PointerTo(t).Implements(unmarshalerType):
		return ownForm
	case named && reflect.PointerTo(t).Implements(textUnmarshalerType):
		return otherForm
	case t.Kind() == reflect.Pointer && t.Elem().Name() == "" && (t.Implements(unmarshalerType) || t.Implements(textUnmarshalerType)):
		return otherForm
	}
	return formOfKind(t)
}

func formOfKind(t reflect.Type) form {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return pointerForm
	case kind == reflect.Struct:
		return structForm
	case kind == reflect.Map:
		return mapForm
	case kind == reflect.Slice || kind == reflect.Array:
		return listForm
	case kind == reflect.Interface && t.NumMethod() == 0:
		return anyForm
	case kind == reflect.Bool:
		return boolForm
	case kind == reflect.String:
		return stringForm
	case kind >= reflect.Int && kind <= reflect.Uintptr:
		return integerForm
	case kind == reflect.Float32 || kind == reflect.Float64:
		return floatForm
	}
	return otherForm
}

// planStruct finds the fields that encoding/json would fill. Of those with one name the least deeply embedded one counts, then the one
// with a tag; if that leaves several, none counts.
func (all planner) planStruct(p *plan, t reflect.Type) {
	found := all.fieldsOf(t, nil, []reflect.Type{t})
	p.byFold = map[string][]int{}
	for i, f := range found {
		hides := func(other field) bool {
			return other.name == f.name && (len(other.index) < len(f.index) || len(other.index) == len(f.index) && (other.tagged || !f.tagged))
		}
		if slices.ContainsFunc(found[:i], hides) || slices.ContainsFunc(found[i+1:], hides) {
			continue
		}
		folded := string(fold(nil, []byte(f.name)))
		p.byFold[folded] = append(p.byFold[folded], len(p.fields))
		p.fields = append(p.fields, f)
	}
}

// fieldsOf lists the fields of the struct at an index, which is embedded in the outer ones.
func (all planner) fieldsOf(t reflect.Type, index []int, outer []reflect.Type) (fields []field) {
	for sf := range t.Fields() {
		base := sf.Type
		if base.Kind() == reflect.Pointer && base.Name() == "" {
			base = base.Elem()
		}
		embeds := sf.Anonymous && base.Kind() == reflect.Struct
		if sf.Tag.Get("json") == "-" || !sf.IsExported() && !embeds {
			continue
		}
		tag := strings.Split(sf.Tag.Get("json"), ",")
		f := field{name: tag[0], tagged: isName(tag[0]), index: slices.Concat(index, sf.Index)}
		f.isOptional = sf.Type.Kind() == reflect.Pointer || sf.Type.Kind() == reflect.Interface ||
			slices.Contains(tag[1:], "omitempty") || slices.Contains(tag[1:], "omitzero")
		if embeds && !f.tagged {
			if !slices.Contains(outer, base) {
				fields = append(fields, f.embedded(all.fieldsOf(base, f.index, append(outer, base)))...)
			}
			continue
		}
		if !f.tagged {
			f.name = sf.Name
		}
		f.plan = all.plan(sf.Type)
		f.zone, _ = ZoneOf(sf) // Package sf refuses an unknown zone at the start.
		if slices.Contains(tag[1:], "string") && formOfKind(base) >= boolForm {
			f.quoted = reflect.StructOf([]reflect.StructField{{Name: "V", Type: sf.Type, Tag: `json:",string"`}})
		}
		fields = append(fields, f)
	}
	return fields
}

// embedded makes the fields of an embedded struct optional if that struct is.
func (f *field) embedded(inner []field) []field {
	for i := range inner {
		inner[i].isOptional = inner[i].isOptional || f.isOptional
	}
	return inner
}

// isName reports whether encoding/json takes the text of a tag as a name.
func isName(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(c rune) bool {
		return !unicode.IsLetter(c) && !unicode.IsDigit(c) && !strings.ContainsRune("!#$%&()*+-./:;<=>?@[]^_{|}~ ", c)
	})
}
