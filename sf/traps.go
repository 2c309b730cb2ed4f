package sf

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file warns of code that is allowed, but that rarely does what its author expects. It looks only in
// a test and under dev, because production should not pay for it.

func (ctx *Context) isWatched() bool { return ctx.turn.function.builder.IsWatched }

// warnOfTrap is warnOfMistake for what may be meant, so it fails no test.
func (ctx *Context) warnOfTrap(text string, details ...any) {
	f := ctx.turn.function
	text = cmp.Or(ctx.HandlerName(), f.Type.Name()) + " " + text
	if _, isKnown := f.mistakes.LoadOrStore(text, true); !isKnown {
		ctx.Logger().Warn(text+" (this is logged once)", details...)
	}
}

// A history is what one message has done so far.
type history struct {
	timers  map[string]timerSetting // by token
	replies map[*ticket]any
	entries map[statePart]entrySetting
}

type timerSetting struct {
	when    any // a delay or a date
	message []byte
}

type entrySetting struct {
	pointer any
	encoded []byte
}

func (ctx *Context) withHistory(use func(*history)) {
	t := ctx.turn
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.history == nil {
		t.history = &history{map[string]timerSetting{}, map[*ticket]any{}, map[statePart]entrySetting{}}
	}
	use(t.history)
}

func (t *timer[M]) watchSet(ctx *Context, when any, message M) {
	if !ctx.isWatched() {
		return
	}
	encoded, _ := t.message.Encode(message) // The send reports the error.
	ctx.withHistory(func(h *history) {
		if earlier, isSet := h.timers[t.token]; isSet && (earlier.when != when || !bytes.Equal(earlier.message, encoded)) {
			ctx.warnOfTrap("sets " + t.field + " twice for one message, and only the last one fires: give each its own key with For. " +
				"If you mean to replace it, call Cancel first")
		}
		h.timers[t.token] = timerSetting{when, encoded}
	})
}

func (t *timer[M]) watchCancel(ctx *Context) {
	if ctx.isWatched() {
		ctx.withHistory(func(h *history) { delete(h.timers, t.token) })
	}
}

func (ctx *Context) watchReply(to *ticket, value any) {
	ctx.withHistory(func(h *history) {
		if first, isSent := h.replies[to]; !isSent {
			h.replies[to] = value
		} else if !reflect.DeepEqual(first, value) {
			ctx.warnOfTrap("sends an sf.Reply a second value, which its caller does not get: look for a missing return. If you mean it, ask IsWaiting first")
		}
	})
}

func (s *mapState[K, V]) watchSet(ctx *Context, key K, value V) {
	if v := reflect.ValueOf(value); v.Kind() == reflect.Pointer || v.Kind() == reflect.Map {
		encoded, _ := s.values.Encode(value) // Set reports the error.
		ctx.withHistory(func(h *history) { h.entries[s.part(key)] = entrySetting{v.UnsafePointer(), encoded} })
	}
}

// watchEnd follows the saving of the states.
func (ctx *Context) watchEnd() {
	t := ctx.turn
	ctx.withHistory(func(h *history) {
		byPointer := map[statePart][]byte{}
		for at, set := range h.entries {
			if l, isLent := t.lent[at]; !isLent || any(reflect.ValueOf(l.value).UnsafePointer()) != set.pointer {
				continue
			}
			shared := statePart{at.state, set.pointer}
			if other, has := byPointer[shared]; has && !bytes.Equal(other, set.encoded) {
				ctx.warnOfTrap("gives several entries of the map " + at.state + " one pointer, and changes its value in between, " +
					"so all get the last value: make a new value for each entry")
			}
			byPointer[shared] = set.encoded
		}
		for at, l := range t.lent {
			ctx.watchLeftOut(at.state, reflect.ValueOf(l.value))
		}
	})
	now, _ := t.state()
	structs := map[placedStruct]bool{}
	for _, c := range t.function.cells {
		ctx.watchLeftOut(c.spec.Name(), now.Field(c.index))
		if c.isJSON {
			ctx.watchPointers(c.spec.Name(), now.Field(c.index), structs)
		}
	}
}

// A placedStruct tells a struct from its first field, which has the same address.
type placedStruct struct {
	at uintptr
	of reflect.Type
}

// watchPointers finds a struct that the states have in two places. They would come back with two structs.
func (ctx *Context) watchPointers(state string, v reflect.Value, seen map[placedStruct]bool) {
	eachStruct(v, func(part reflect.Value) {
		if t := part.Type(); part.CanAddr() && t.Size() > 0 && !jsontype.HasOwnEncoding(t) {
			place := placedStruct{part.UnsafeAddr(), t}
			if seen[place] {
				ctx.warnOfMistake("has two pointers to one " + t.Name() + " in the state " + state + ", which storing splits in two: " +
					"keep it in one place, and a key or a copy in the other")
			}
			seen[place] = true
		}
	})
}

func isLeftOut(field reflect.StructField) bool {
	return field.IsExported() && field.Tag.Get("json") == "-"
}

func hasLeftOut(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && !jsontype.HasOwnEncoding(t) && !isProto(reflect.PointerTo(t)) &&
		slices.ContainsFunc(slices.Collect(t.Fields()), isLeftOut)
}

// watchLeftOut finds a value in a field of a state that JSON does not write.
func (ctx *Context) watchLeftOut(state string, v reflect.Value) {
	if !slices.Contains(ctx.turn.function.withLeftOut, state) {
		return
	}
	eachStruct(v, func(part reflect.Value) {
		for field, value := range part.Fields() {
			if isLeftOut(field) && !value.IsZero() && hasLeftOut(part.Type()) {
				ctx.warnOfTrap("has set " + part.Type().Name() + "." + field.Name + " in the state " + state + ", but the tag json:\"-\" keeps it " +
					"from being stored: give it a key, or keep the value in a variable")
			}
		}
	})
}

var durationType = reflect.TypeFor[time.Duration]()

// watchDurations finds seconds or milliseconds that were read as nanoseconds. A number cannot be refused,
// because Go itself writes a duration as one.
func (ctx *Context) watchDurations(message reflect.Value) {
	const implausible = 100 * time.Microsecond // The seconds of a day are below it.
	eachStruct(message, func(part reflect.Value) {
		for field, value := range part.Fields() {
			if value := reflect.Indirect(value); value.IsValid() && value.Type() == durationType && value.Int() > 0 && value.Int() < int64(implausible) {
				ctx.warnOfTrap("has got a very short duration in "+part.Type().Name()+"."+field.Name+", because a number in JSON counts nanoseconds: "+
					"send a text such as \"30s\", or declare an integer", "duration", time.Duration(value.Int()))
			}
		}
	})
}

// watchCron finds state that a tick will never see. A function that sends to itself passes its ticks on.
func (f *function) watchCron() {
	if f.Schedule == nil || len(f.Code.States) == 0 || slices.Contains(f.Sends, f.Name) {
		return
	}
	_, ticked, _ := f.Name.Split() // A wrong name has been refused.
	for name, handle := range f.routes {
		f.routes[name] = func(ctx *Context, m statefun.Message) error {
			err := handle(ctx, m)
			if ctx.isWatched() && ctx.ID() != ticked {
				ctx.warnOfTrap("has got a message for another id than " + ticked + ", which alone gets the ticks of sf.Cron, so no tick sees this state: " +
					"send to that id, or give each id an sf.Timer")
			}
			return err
		}
	}
}

// noteExpiringReplies leaves web clients alone, which stop waiting by themselves.
func (f *function) noteExpiringReplies() {
	if len(f.timers) > 0 || !slices.ContainsFunc(f.handlers, func(h *handler) bool { return h.takesReply && !h.isForWeb }) {
		return
	}
	for _, field := range f.expiringReplies {
		f.builder.Warnings = append(f.builder.Warnings, f.Place+": "+field+" keeps an sf.Reply and expires, after which its caller waits for ever: "+
			"answer it from an sf.Timer before that")
	}
}
