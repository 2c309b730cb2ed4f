package sf

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A declaredState is what a field says of its state, as in `state:"cart,read,expireAfterWrite=30d"`.
type declaredState struct {
	codec
	name       string
	typename   statefun.TypeName
	expiration []statefun.Expiration
	isReadable bool
}

// declareState reads the tag of a field whose values have the type t.
func (f *function) declareState(declared reflect.StructField, t reflect.Type) (s declaredState) {
	f.checkTags(declared, "state")
	field, options := f.nameOf(declared.Name), strings.Split(f.tag(declared, "state"), ",")
	s.name = options[0]
	for _, option := range options[1:] {
		key, value, _ := strings.Cut(option, "=")
		switch d, isDuration := parseDuration(value); {
		case option == "read":
			s.isReadable = true
		case key == "type" && value != "":
			s.typename = statefun.TypeName(value)
		case key == "expireAfterWrite" && isDuration:
			s.expiration = append(s.expiration, statefun.ExpireAfterWrite(d))
		case key == "expireAfterCall" && isDuration:
			s.expiration = append(s.expiration, statefun.ExpireAfterInvoke(d))
		default:
			f.refuse("%s has the option %q: write read, type=NAME, expireAfterWrite=30d or expireAfterCall=1h30m", field, option)
		}
	}
	if len(s.expiration) > 0 {
		f.UseOfTime = "a TTL"
		if holds(t, isReplyType) {
			f.expiringReplies = append(f.expiringReplies, field)
		}
	}
	isNamed := s.typename != ""
	s.typename, s.codec = stateCodec(f.builder.Name, t, s.typename)
	switch own := withoutPointer(t); {
	case !isNamed && !s.isJSON && reflect.Zero(own).CanUint() && own.Bits() == 64:
		f.refuse("%s is a %s, of which the stored type %s holds only half: write int64, which keeps stored values, "+
			"or add type=%s/json to the tag of a new state", field, own.Kind(), s.typename, f.builder.Name)
	case isProto(reflect.PointerTo(t)):
		f.refuse("%s is a Protobuf message: write *%s", field, t)
	case isSimple(s.typename) && (s.isJSON || t == bytesType || isProto(t)):
		f.refuse("%s cannot be stored as %s, because its type is %s", field, s.typename, t)
	case s.isJSON:
		f.checkJSON(t, ofState)
		s.codec = withoutStrayKeys(s.codec, t)
		if holds(t, hasLeftOut) {
			f.withLeftOut = append(f.withLeftOut, s.name)
		}
	}
	return s
}

// parseDuration reads Go's durations, and whole days.
func parseDuration(text string) (d time.Duration, ok bool) {
	if digits, isDays := strings.CutSuffix(text, "d"); isDays {
		days, err := strconv.ParseUint(digits, 10, 16) // More days could overflow.
		return time.Duration(days) * 24 * time.Hour, err == nil
	}
	d, err := time.ParseDuration(text)
	return d, err == nil
}

func (s *declaredState) asBytes() *statefun.ValueSpec[[]byte] {
	return statefun.ValueOf(s.name, statefun.Bytes(s.typename), s.expiration...)
}

// addValue declares a state that is no map.
func (f *function) addValue(s declaredState, t reflect.Type, spec statefun.State) {
	f.Code.States = append(f.Code.States, spec)
	if !s.isReadable {
		return
	}
	f.Read = append(f.Read, plan.ReadableState{Name: s.name, Value: func(lookup plan.Lookup) (any, error) {
		stored, present := lookup(s.asBytes())
		switch {
		case !present:
			return nil, nil
		case s.isJSON:
			return json.RawMessage(stored), nil
		case isProto(t):
			return stored, nil
		}
		value := reflect.New(t).Elem()
		return value.Addr().Interface(), s.decode(stored, value)
	}})
}
