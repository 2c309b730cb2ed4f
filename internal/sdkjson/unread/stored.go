package unread

import (
	"bytes"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
)

// Unmarshal reads stored JSON into the zero value that into points to, and refuses it if a value would
// be lost.
func Unmarshal(src []byte, into any) error { return UnmarshalWith(json.Unmarshal, src, into) }

// UnmarshalWith is Unmarshal that leaves JSON to read unless it fits the type exactly.
func UnmarshalWith(read func(src []byte, into any) error, src []byte, into any) error {
	target, strict := reflect.ValueOf(into).Elem(), json.NewDecoder(bytes.NewReader(src))
	strict.DisallowUnknownFields()
	fits := strict.Decode(into) == nil && strict.InputOffset() == int64(len(src))
	if !fits {
		target.SetZero()
		if err := read(src, into); err != nil {
			return err
		}
	}
	if !fits || canHideKeys(target.Type()) {
		if err := Check(src, into, read); err != nil {
			return err
		}
	}
	plainjson.DropLocalZones(src, into)
	return nil
}

// hiding has the results of canHideKeys.
var hiding sync.Map

func canHideKeys(t reflect.Type) bool {
	hides, isKnown := hiding.Load(t)
	if !isKnown {
		hides, _ = hiding.LoadOrStore(t, jsontype.Holds(t, HidesKeys))
	}
	return hides.(bool)
}

// HidesKeys reports whether a type may read objects with a method of its own. A type that also reads a
// text, as times and decimals do, is taken for a scalar unless it has tags.
func HidesKeys(t reflect.Type) bool {
	pointer, kind := reflect.PointerTo(t), t.Kind()
	switch {
	case !pointer.Implements(reflect.TypeFor[json.Unmarshaler]()), t == reflect.TypeFor[json.RawMessage]():
		return false
	case strings.HasSuffix(t.PkgPath(), "/statefun-kafka/sf"): // A Reply is a pair of texts.
		return false
	case pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return kind == reflect.Struct && slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return f.Tag.Get("json") != "" })
	}
	return kind == reflect.Struct || kind == reflect.Map || kind == reflect.Slice || kind == reflect.Array
}

// Check returns a *LostError unless all of src that counts is in the value that read has just filled.
func Check(src []byte, filled any, read func(src []byte, into any) error) error {
	own, _ := json.Marshal(filled) // Without it, no key is found.
	t := reflect.TypeOf(filled).Elem()
	_, dropped := Drop(src, own, func(other []byte) bool {
		again := reflect.New(t).Interface()
		if read(other, again) != nil {
			return false
		}
		text, _ := json.Marshal(again)
		return bytes.Equal(Canonical(text), Canonical(own))
	})
	return dropped.Lost(t)
}
