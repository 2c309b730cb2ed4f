package unread

import (
	"bytes"
	"encoding/json"
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/plainjson"
)

// Unmarshal reads stored JSON into the zero value that into points to, and refuses it if a value would
// be lost. It does not look into types with their own UnmarshalJSON: those need Check.
func Unmarshal(src []byte, into any) error {
	strict := json.NewDecoder(bytes.NewReader(src))
	strict.DisallowUnknownFields()
	if strict.Decode(into) != nil || strict.InputOffset() != int64(len(src)) {
		reflect.ValueOf(into).Elem().SetZero()
		if err := json.Unmarshal(src, into); err != nil {
			return err
		}
		if err := Check(src, into, json.Unmarshal); err != nil {
			return err
		}
	}
	plainjson.DropLocalZones(src, into)
	return nil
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
