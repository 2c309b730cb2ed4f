package lenient

import (
	"bytes"
	"reflect"
	"regexp"
	"strings"
	"time"
)

// NoZone is the location that Reader.MarksNoZone gives to a time without a zone. Apart from its address, it is UTC.
var NoZone = time.FixedZone("UTC", 0)

var zoneAfterTime = regexp.MustCompile(`:\d\d(?:[.,]\d+)?(?:[Zz+-]|\\u002[Bb])`) // .NET escapes the plus sign

// markNoZone gets a time with the JSON that it was read from.
func markNoZone(t *time.Time, value []byte) {
	if !t.IsZero() && !bytes.HasSuffix(value, []byte(`Z"`)) && !zoneAfterTime.Match(value) {
		*t = t.In(NoZone)
	}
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
