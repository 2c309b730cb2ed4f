package plainjson

import (
	"bytes"
	"reflect"
	"time"
)

// Package time gives a time that it reads the machine's zone if the offset fits, so that AddDate would
// depend on the machine. This file gives such a time its fixed offset.

// DropLocalZone takes a time that package time has read.
func DropLocalZone(t *time.Time) {
	if zone := t.Location(); zone == time.Local && zone != time.UTC {
		_, offset := t.Zone()
		*t = t.In(time.FixedZone("", offset))
	}
}

// DropLocalZones takes a value that package encoding/json has read from src.
func DropLocalZones(src []byte, into any) {
	for _, endOfOffset := range []string{`:00"`, `:30"`, `:45"`} {
		if bytes.Contains(src, []byte(endOfOffset)) {
			dropLocalZones(reflect.ValueOf(into))
			return
		}
	}
}

func dropLocalZones(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		dropLocalZones(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			dropLocalZones(v.Index(i))
		}
	case reflect.Map:
		item := reflect.New(v.Type().Elem()).Elem()
		for key, value := range v.Seq2() {
			item.Set(value)
			dropLocalZones(item)
			v.SetMapIndex(key, item)
		}
	case reflect.Struct:
		dropLocalZonesOfStruct(v)
	}
}

func dropLocalZonesOfStruct(v reflect.Value) {
	if v.Type() == reflect.TypeFor[time.Time]() && v.CanSet() {
		DropLocalZone(v.Addr().Interface().(*time.Time))
		return
	}
	for i := range v.NumField() {
		// An embedded struct need not be exported. In a field that JSON leaves out, a method may have made a cycle.
		if field := v.Field(i); (field.CanSet() || field.Kind() == reflect.Struct) && v.Type().Field(i).Tag.Get("json") != "-" {
			dropLocalZones(field)
		}
	}
}
