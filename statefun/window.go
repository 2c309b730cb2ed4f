package statefun

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/readback"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/roundtrip"
)

// Windows describes a function that adds up the messages of each instance by their times. M is the
// type of the messages. V is the value of a window, which begins as the zero value and is stored as JSON.
//
// The time of a message chooses its windows, and its arrival chooses when they close: the first
// message of a window sets a timer for the rest of that window and the grace. So a window closes
// although no further message comes, and old messages get the rest of their window to arrive.
//
// Add gets the value as JSON would return it, however the messages are batched: no two fields share
// memory. So a large slice or map is slower if its elements have pointers, slices, maps or times. A
// value is slowest if it is stored after each message: if it has its own encoding or a field with
// `json:"-"`, if its type contains itself, or if the program wraps Invoke.
//
// All durations are whole milliseconds. The function needs the feature map-state.
type Windows[M, V any] struct {
	// Message is the type of the messages.
	Message Type[M]
	// Size is the length of a window.
	Size time.Duration
	// Every is the distance between the starts of hopping windows, counted from 1970 in UTC. With 0,
	// it is Size. A message may be in up to 100 windows.
	Every time.Duration
	// Time returns the time of a message. Without it, that is [Context.MessageTime]. The zero time
	// makes the message invalid. So does a time that has no zone in the JSON, unless Time gives it
	// one, as with [time.Time.UTC].
	Time func(message M) time.Time
	// Grace is how long after its end a window closes. With 0, it is five seconds.
	Grace time.Duration
	// Keep is how long a late message can correct a closed window. Afterwards the window is deleted,
	// and a late message begins it anew. With 0, closed windows stay.
	Keep time.Duration
	// Early asks for results of an open window: so long after a change, and so at most once in that
	// time. With 0, there are none.
	Early time.Duration
	// Add adds a message to the value of a window. It must not change the message, nor keep a part
	// of the value. Like any function, it may be called again for a message.
	Add func(value *V, message M) error
	// Result is called with each result. Its requests get no answers, and failed ones become dead
	// letters. So do the replies of functions of the same [Handler]. Neither holds for answers
	// and replies of the type Message.
	Result func(ctx *Context, window Window[V]) error
	// Parts gives each new window a [Window.Part], so that a message after Keep replaces no total.
	// Messages then need a [Context.MessageID].
	Parts bool
	// DropUntaken drops the replies that would become dead letters.
	DropUntaken bool
}

// A Window is a result of [Windows]: the value of the messages from Start up to, but not including,
// End. Both bounds are in UTC.
type Window[V any] struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
	Value V         `json:"value"`
	// Revision is how many results the window has had before. Each result has the whole value, and
	// replaces the earlier ones.
	Revision int `json:"revision"`
	// Final is false for an early result. A late message can still correct a final result.
	Final bool `json:"final"`
	// Part is the id of the message that began the stored window, or empty if that began without
	// [Windows.Parts]. After Keep, a late message begins a new part, with the zero value and revision
	// 0. Keep the highest revision of each part, and combine the parts.
	Part string `json:"part,omitempty"`
}

const (
	defaultGrace = 5 * time.Second
	mostWindows  = 100    // of one message
	longestDays  = 36_500 // of each duration, so that the sum of two does not overflow
)

// Function returns the function, to be served, embedded or tested like any other. Wrong settings
// are reported there.
func (w Windows[M, V]) Function(name TypeName) Function {
	w.Every, w.Grace = cmp.Or(w.Every, w.Size), cmp.Or(w.Grace, defaultGrace)
	if err := cmp.Or(w.checkDurations(), w.checkCode()); err != nil {
		return Function{Type: name, States: []State{refusal{recentWindows, err}}, Invoke: func(*Context, Message) error { return err }}
	}
	f := &windowFunction[M, V]{Windows: w, roundTrip: roundtrip.PlanOf(reflect.TypeFor[V]()), guard: readback.Of(reflect.TypeFor[V]())}
	invoke := f.invoke
	f.code = reflect.ValueOf(invoke).Pointer()
	f.store = newWindowStore(w.Keep, w.overlap(), f.keysOf)
	recent := windowMark{recentWindows, w.Message.name, reflect.TypeFor[V]()}
	return Function{Type: name, States: []State{recent, openWindows, f.store.closed}, Invoke: invoke}
}

// A windowMark tells a Handler that a function is one of Windows, in the way of a refusal.
type windowMark struct {
	State
	takes TypeName
	value reflect.Type
}

// A refusal takes a wrong declaration to Function.check. A private field of Function would break
// the programs that write that struct without the names of its fields.
type refusal struct {
	State
	err error
}

// overlap returns in how many windows a message is at most.
func (w Windows[M, V]) overlap() int { return int((w.Size + w.Every - 1) / w.Every) }

func (w Windows[M, V]) checkDurations() error {
	names := []string{"Size", "Every", "Grace", "Keep", "Early"}
	for i, d := range []time.Duration{w.Size, w.Every, w.Grace, w.Keep, w.Early} {
		if d < 0 || d > longestDays*24*time.Hour || d%time.Millisecond != 0 || w.Size == 0 {
			return fmt.Errorf("%s is %s, and must be whole milliseconds, from 1 ms to %d days", names[i], d, longestDays)
		}
	}
	switch {
	case w.Every > w.Size:
		return fmt.Errorf("Every is %s and Size only %s, so some messages would be in no window: shorten Every", w.Every, w.Size)
	case w.overlap() > mostWindows:
		return fmt.Errorf("with Size %s and Every %s, each message would change %d windows, and may change %d: "+
			"lengthen Every, and use Early for frequent results", w.Size, w.Every, w.overlap(), mostWindows)
	case w.Early >= w.Size+w.Grace:
		return fmt.Errorf("with Early %s, a window would close before its first early result: shorten Early, or leave it out", w.Early)
	}
	return nil
}

func (w Windows[M, V]) checkCode() error {
	if w.Message.codec == nil || w.Add == nil || w.Result == nil {
		return errors.New("windows need Message, Add and Result")
	}
	return checkStorable(reflect.TypeFor[V](), map[reflect.Type]bool{})
}

// checkStorable refuses a type with a part that JSON would drop or change between two messages.
func checkStorable(t reflect.Type, seen map[reflect.Type]bool) error {
	if seen[t] {
		return nil
	}
	seen[t] = true
	if encodesItself(t) {
		return checkEmbedded(t)
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return checkStorable(t.Elem(), seen)
	case reflect.Struct:
		return checkFieldsStorable(t, seen)
	case reflect.Interface, reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128:
		return fmt.Errorf("the value of a window is stored as JSON, from which %s does not come back as it was: use a concrete type or json.RawMessage", t)
	}
	return nil
}

func encodesItself(t reflect.Type) bool {
	if t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t)
	}
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// checkEmbedded refuses a struct that inherits the encoding of one of its fields, as by embedding time.Time.
func checkEmbedded(t reflect.Type) error {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.NumField() == 1 {
		return nil
	}
	for f := range t.Fields() {
		if f.Anonymous && encodesItself(f.Type) {
			return fmt.Errorf("the value of a window is stored as JSON, which would keep only the embedded %s of %s: give that field a name", f.Type, t)
		}
	}
	return nil
}

func checkFieldsStorable(t reflect.Type, seen map[reflect.Type]bool) (err error) {
	for f := range t.Fields() {
		switch {
		case f.Tag.Get("json") == "-":
		case f.IsExported() || f.Anonymous:
			err = cmp.Or(err, checkStorable(f.Type, seen))
		default:
			return fmt.Errorf("the value of a window is stored as JSON, which would lose the field %s of %s: export the field", f.Name, t)
		}
	}
	return err
}
