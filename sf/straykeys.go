package sf

import (
	"bytes"
	"encoding/json"
	"reflect"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file finds stored JSON with a key that no field takes, as after a json tag was renamed. The
// field then reads as zero, and the old value is lost. That fails no call, because a program may
// remove a field on purpose, or be older than the code that has written the JSON.

// strayKeys is what the process has seen of one state, or of the messages of one timer.
type strayKeys struct {
	of       string // such as "the state cart"
	t        reflect.Type
	reads    atomic.Uint64
	found    atomic.Pointer[error] // names the key
	isLogged atomic.Bool
}

// isDue counts a read. A check decodes the value again, so it is made for the first reads, which find
// what the earlier deployment has written, and then for those at powers of two.
func (k *strayKeys) isDue() bool {
	const allChecked = 64
	n := k.reads.Add(1)
	return n <= allChecked || n&(n-1) == 0
}

func (k *strayKeys) check(src []byte) {
	strict := json.NewDecoder(bytes.NewReader(src))
	strict.DisallowUnknownFields()
	// The error has no type of its own, but only a stray key fails the first of these two decodings alone.
	if err := strict.Decode(reflect.New(k.t).Interface()); err != nil && json.Unmarshal(src, reflect.New(k.t).Interface()) == nil {
		k.found.Store(&err)
	}
}

// report is apart from check, because a codec has no logger.
func (k *strayKeys) report(ctx *Context) {
	if found := k.found.Load(); found != nil && !k.isLogged.Load() && !k.isLogged.Swap(true) {
		ctx.Logger().Warn("stored JSON has a key that no field takes, so its value is lost (this is logged once): "+
			"unless you have removed the field on purpose, give it its old json tag", "of", k.of, "error", *found)
	}
}

// watchStateKeys returns a codec that also looks for stray keys.
func (f *function) watchStateKeys(s declaredState, t reflect.Type) codec {
	c, keys := s.codec, &strayKeys{of: "the state " + s.name, t: t}
	if !holds(t, func(part reflect.Type) bool { return part.Kind() == reflect.Struct && !jsontype.HasOwnEncoding(part) }) {
		return c
	}
	f.strayKeys = append(f.strayKeys, keys)
	c.decode = func(src []byte, into reflect.Value) error {
		if keys.isDue() {
			keys.check(src)
		}
		return s.decode(src, into)
	}
	return c
}

// watchTimerKeys is called for the receiver of a timer, whose messages may wait through many deployments.
func (f *function) watchTimerKeys(t reflect.Type) {
	name := typeName(f.builder.Name, t)
	if !isJSON(t) || f.timerKeys[name] != nil {
		return
	}
	if f.timerKeys == nil {
		f.timerKeys = map[statefun.TypeName]*strayKeys{}
	}
	f.timerKeys[name] = &strayKeys{of: "a message " + string(name), t: t}
	f.strayKeys = append(f.strayKeys, f.timerKeys[name])
}

// checkTimerKeys leaves alone a message that fills all fields, because messages may spell their keys in
// several ways. One from outside is invalid if it does not.
func (f *function) checkTimerKeys(m statefun.Message) {
	if k := f.timerKeys[m.Type()]; k != nil && k.isDue() && readWholeJSON(m.Bytes(), reflect.New(k.t).Interface()) != nil {
		k.check(m.Bytes())
	}
}
