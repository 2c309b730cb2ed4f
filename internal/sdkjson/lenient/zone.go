package lenient

import (
	"bytes"
	"errors"
	"reflect"
	"regexp"
	"strings"
	"time"
)

// NoZone is the location that Reader.MarksNoZone gives to a time without a zone. Apart from its address, it is UTC.
var NoZone = time.FixedZone("UTC", 0)

var zoneAfterTime = regexp.MustCompile(`:\d\d(?:[.,]\d+)?(?:[Zz+-]|\\u002[Bb])`) // .NET escapes the plus sign

// dateAndTime finds what is neither a date alone nor a time of day, which belong to no zone.
var dateAndTime = regexp.MustCompile(`\d[Tt ]\d\d:|^\[([^,]*,){4}`)

var errNoZone = errors.New(`the time has no zone: let the producer write an offset, or name the zone in the field's tag, as in zone:"UTC"`)

// giveZone gets a time with the JSON that it was read from.
func (s *scanner) giveZone(t *time.Time, value []byte) error {
	switch {
	case t.IsZero() || bytes.HasSuffix(value, []byte(`Z"`)) || zoneAfterTime.Match(value):
	case s.zone != nil:
		*t = time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), s.zone)
	case s.NeedsFields && dateAndTime.Match(value):
		return errNoZone
	case s.MarksNoZone:
		*t = t.In(NoZone)
	}
	return nil
}

// ZoneOf returns the zone that a field names for its times without one, or nil.
func ZoneOf(field reflect.StructField) (zone *time.Location, err error) {
	switch name := field.Tag.Get("zone"); name {
	case "":
	case "Local":
		err = errors.New("the zone Local depends on the machine")
	default:
		zone, err = time.LoadLocation(name)
	}
	return zone, err
}

// FieldsWith returns the paths of the fields of a message that hold a time, with "or" between them.
// A nil pointer to a time holds the zero time.
func FieldsWith(message any, t time.Time) string {
	v := reflect.ValueOf(message)
	return strings.Join(planOf(v.Type()).pathsTo(t, v, ""), " or ")
}

func (p *plan) pathsTo(t time.Time, v reflect.Value, path string) (paths []string) {
	const longestPath = 200 // A message of the program's own codec may contain itself.
	switch {
	case len(path) > longestPath:
		return nil
	case p.form == pointerForm && !v.IsNil():
		return p.item.pathsTo(t, v.Elem(), path)
	case p.form == pointerForm && p.item.form == timeForm && t.IsZero(),
		p.form == timeForm && v.CanInterface() && t.Equal(v.Interface().(time.Time)):
		return []string{strings.TrimPrefix(path, ".")}
	}
	for _, f := range p.fields {
		if part, err := v.FieldByIndexErr(f.index); err == nil {
			paths = append(paths, f.plan.pathsTo(t, part, path+"."+f.name)...)
		}
	}
	return paths
}
