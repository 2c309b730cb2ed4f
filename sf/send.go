package sf

import (
	"cmp"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// To is a field that sends messages M to the function S. Messages from one address to another arrive
// in the order in which they were sent.
type To[S, M any] struct{ way *bound[way[M]] }

type way[M any] struct {
	receiver statefun.TypeName
	message  statefun.Type[M]
	// version is that of the workflow which the message starts, if it is above 1. With it, an older server
	// lets the start wait, and does not drop its new fields.
	version int
}

func (w *way[M]) of(message M) statefun.TypedValue {
	if w.version > 1 {
		return w.message.Of(message).WithHeaders(Header{Key: wire.VersionHeader, Value: []byte(strconv.Itoa(w.version))})
	}
	return w.message.Of(message)
}

// warnOfEmptyID does not fail the call, because the empty id is a valid one.
func (ctx *Context) warnOfEmptyID(receiver statefun.TypeName, id string) {
	if id == "" {
		ctx.turn.function.warnedOfID.Do(func() {
			ctx.Logger().Warn("a message goes to the empty id, so all such messages share one state (this is logged once): "+
				"look for a field that was not filled, or choose an id such as main", "receiver", string(receiver))
		})
	}
}

// Remote stands for a function of another program, as in To[sf.Remote, Charge] with the tag
// `function:"bank/card"`. A second module file gives that function its endpoint.
type Remote struct{}

// Send sends a message to the address with that id.
func (t To[S, M]) Send(ctx *Context, id string, message M) {
	w := t.way.in(ctx)
	ctx.warnOfEmptyID(w.receiver, id)
	ctx.sdk.Send(w.receiver.At(id), w.of(message))
}

func (t *To[S, M]) bind(f *function, declared reflect.StructField) {
	t.way = &bound[way[M]]{f, connectOneWay[S, M](f, declared)}
}

func connectOneWay[S, M any](f *function, declared reflect.StructField, tags ...string) way[M] {
	w, receiver := connect[S, M](f, declared, tags...)
	if name := f.nameOf(declared.Name); receiver != nil {
		receiver.refuseReply(accept[M](receiver, name), name)
	}
	return w
}

// connect also returns the receiver, if it is a function of this application.
func connect[S, M any](f *function, declared reflect.StructField, tags ...string) (way[M], *function) {
	w, name := way[M]{message: ownType[M](f.builder.Name)}, f.nameOf(declared.Name)
	receiver := f.builder.byType[reflect.TypeFor[S]()]
	switch {
	case reflect.TypeFor[S]() == reflect.TypeFor[Remote]():
		tags, w.receiver = append(tags, "function"), statefun.TypeName(declared.Tag.Get("function"))
		w.message = writeType[M](f.builder.Name)
		f.checkMessage(reflect.TypeFor[M]())
		if t := reflect.TypeFor[M](); isJSON(t) && builtIn[t] == nil {
			f.checkJSON(t, ofOutput)
		}
		if namespace, _, err := w.receiver.Split(); err != nil || namespace == f.builder.Name {
			f.refuse("%s needs a tag with a function of another namespace, such as `function:\"bank/card\"`", name)
		}
	case receiver == nil:
		f.refuse("%s sends to %s, which is no function of the application: add it with sf.Func, and name it without *", name, reflect.TypeFor[S]())
	default:
		w.receiver = receiver.Name
		if receiver.Workflow != nil {
			w.version = receiver.Workflow.VersionFor(w.message.Name())
		}
		f.checkSent(reflect.TypeFor[M]())
	}
	f.checkTags(declared, tags...)
	f.Sends = append(f.Sends, w.receiver)
	return w, receiver
}

// Ask is a [To] whose receiver replies with R. The reply comes later, to the sender's handler that takes R.
type Ask[S, M, R any] struct{ to To[S, M] }

// Send sends a message to the address with that id.
func (a Ask[S, M, R]) Send(ctx *Context, id string, message M) { a.to.Send(ctx, id, message) }

func (a *Ask[S, M, R]) bind(f *function, declared reflect.StructField) {
	name, reply := f.nameOf(declared.Name), reflect.TypeFor[R]()
	w, receiver := connect[S, M](f, declared)
	a.to.way, f.Asks = &bound[way[M]]{f, w}, append(f.Asks, w.receiver)
	f.refuseReply(accept[R](f, "the reply to "+name), "the reply to "+name)
	if receiver == nil {
		return
	}
	f.checkSent(reply)
	switch h := accept[M](receiver, name); {
	case h == nil && receiver.windowOf != reflect.TypeFor[M](): // The missing handler has been reported.
	case h == nil || h.reply != reply:
		f.refuse("%s waits for %s, with which %s does not reply to %s: let its handler return (%[2]s, error), or use sf.To",
			name, reply, receiver.Name, reflect.TypeFor[M]())
	case h.takesReply: // Any later message can lead to the reply.
		receiver.Sends = append(receiver.Sends, f.Name)
	}
}

// A Timer is a field that sends a message M to its own address later. It needs a tag `timer:"NAME"`.
// The message waits under that name, as durably as a state, so the name must not change.
//
// An address has one waiting message for each Timer. [Timer.For] gives it more.
//
// With [ByTime], a delay counts from the time of the message at hand. With the tag `timer:"NAME,clock"`
// it counts from the clock, as with [ByArrival]. That suits the deadline for something that the
// function has just sent out, such as a bill.
type Timer[M any] struct{ timer *bound[timer[M]] }

type timer[M any] struct {
	way[M]
	field string
	// token is unique among the functions, which share the tokens of an id.
	token  string
	hasKey bool // It comes from For.
	uses   *timerUses
	// isFromClock is false by arrival, where each delay counts from the clock, so that any worker will do.
	isFromClock bool
}

// timerUses is what the process has seen of one field.
type timerUses struct {
	warnedOfDelay sync.Once
	firstUse      sync.Once
	hasKey        bool // at the first use
}

func newTimer[M any](f *function, declared reflect.StructField, w way[M]) *bound[timer[M]] {
	field, tag := f.nameOf(declared.Name), f.tag(declared, "timer")
	name, option, hasOption := strings.Cut(tag, ",")
	if hasOption && option != "clock" {
		f.refuse("%s has the option %q: the only option of a timer is clock, as in `timer:\"late,clock\"`", field, option)
	}
	isFromClock := hasOption && f.builder.BacklogOrder == plan.ByTime
	if isFromClock {
		f.builder.Require(protocol.FeatureTimersFromClock)
	}
	switch other, isTaken := f.timers[name]; {
	case tag == "":
	case !validName.MatchString(name):
		f.refuse("%q is no name for the timer %s: "+nameRule, name, field)
	case isTaken:
		f.refuse("%s and %s are both the timer %q, and would cancel each other: give each its own name", other, field, name)
	}
	if f.timers == nil {
		f.timers = map[string]string{}
	}
	f.timers[name], f.UseOfTime = field, cmp.Or(f.UseOfTime, "a timer")
	return &bound[timer[M]]{f, timer[M]{way: w, field: field, token: string(f.Name) + "/" + name, uses: &timerUses{}, isFromClock: isFromClock}}
}

// keyed returns a timer with its own token. No name has a bracket, and the quotes show where a key ends.
func keyed[M any](t *bound[timer[M]], key string) *bound[timer[M]] {
	if t == nil { // Its use says what is wrong.
		return nil
	}
	own := *t
	own.value.token += "[" + strconv.Quote(key) + "]"
	return &own
}

// forKey is keyed for the method For.
func forKey[M any](t *bound[timer[M]], key string) *bound[timer[M]] {
	own := keyed(t, key)
	if own != nil {
		own.value.hasKey = true
	}
	return own
}

func (t *timer[M]) cancel(ctx *Context) {
	t.watchCancel(ctx)
	t.remove(ctx)
}

// remove is a part of each use of a timer. It finds a For that was forgotten in one place, where
// Cancel would cancel nothing.
func (t *timer[M]) remove(ctx *Context) {
	t.uses.firstUse.Do(func() { t.uses.hasKey = t.hasKey })
	if t.hasKey != t.uses.hasKey {
		_ = ctx.failAtMistake("uses " + t.field + " in another way than before: a timer with For is neither replaced nor canceled without For. " +
			"Write For at each use of the field, or at none")
	}
	ctx.sdk.Cancel(t.token)
}

func (t *timer[M]) after(ctx *Context, id string, delay time.Duration, message M) {
	if delay > 0 && delay < time.Millisecond { // It is no error, because the delay may be computed.
		t.uses.warnedOfDelay.Do(func() {
			ctx.Logger().Warn("a timer has a delay of less than a millisecond: give it a unit, as in 5 * time.Second", "timer", t.field, "delay", delay)
		})
	}
	t.watchSet(ctx, delay, message)
	t.remove(ctx)
	value := t.of(message)
	if t.isFromClock {
		value = value.FromClock()
	}
	ctx.sdk.SendAfterWithToken(max(delay, 0), t.receiver.At(id), value, t.token)
}

func (t *timer[M]) at(ctx *Context, id string, date time.Time, message M) {
	if date != date.Round(0) { // The zone of a date does not matter.
		ctx.checkClock(reflect.ValueOf(date))
	}
	t.watchSet(ctx, date.UnixMilli(), message)
	t.remove(ctx)
	ctx.sdk.SendAtWithToken(date, t.receiver.At(id), t.of(message), t.token)
}

func (t *Timer[M]) bind(f *function, declared reflect.StructField) {
	name := f.nameOf(declared.Name)
	f.checkTags(declared, "timer")
	f.checkSent(reflect.TypeFor[M]())
	f.refuseReply(accept[M](f, name), name)
	t.timer = newTimer(f, declared, way[M]{receiver: f.Name, message: ownType[M](f.builder.Name)})
}

// After sets the timer, in place of a message that waits. With a delay of 0 or less, it is due at once.
func (t Timer[M]) After(ctx *Context, delay time.Duration, message M) {
	t.timer.in(ctx).after(ctx, ctx.ID(), delay, message)
}

// At is After for a date, which does not move if the call is late or repeated.
func (t Timer[M]) At(ctx *Context, date time.Time, message M) {
	t.timer.in(ctx).at(ctx, ctx.ID(), date, message)
}

// Cancel cancels the timer. A message that is due already can still arrive.
func (t Timer[M]) Cancel(ctx *Context) { t.timer.in(ctx).cancel(ctx) }

// For returns a timer of its own for each key, such as the id of an order. A field that is used
// both with and without For fails the call.
func (t Timer[M]) For(key string) Timer[M] { return Timer[M]{forKey(t.timer, key)} }

// TimerTo is a [Timer] whose message goes to the function S, as that of a [To] does. An address has
// one waiting message for each id of the receiver, and only that address can cancel it.
type TimerTo[S, M any] struct{ timer *bound[timer[M]] }

func (t *TimerTo[S, M]) bind(f *function, declared reflect.StructField) {
	t.timer = newTimer(f, declared, connectOneWay[S, M](f, declared, "timer"))
}

// After sends a message to the address with that id after a delay, in place of one that waits.
func (t TimerTo[S, M]) After(ctx *Context, id string, delay time.Duration, message M) {
	own := keyed(t.timer, id).in(ctx)
	ctx.warnOfEmptyID(own.receiver, id)
	own.after(ctx, id, delay, message)
}

// At is After for a date.
func (t TimerTo[S, M]) At(ctx *Context, id string, date time.Time, message M) {
	own := keyed(t.timer, id).in(ctx)
	ctx.warnOfEmptyID(own.receiver, id)
	own.at(ctx, id, date, message)
}

// Cancel cancels the message to the address with that id. One that is due already can still arrive.
func (t TimerTo[S, M]) Cancel(ctx *Context, id string) {
	keyed(t.timer, id).in(ctx).cancel(ctx)
}

// For returns a timer of its own for each key.
func (t TimerTo[S, M]) For(key string) TimerTo[S, M] { return TimerTo[S, M]{forKey(t.timer, key)} }
