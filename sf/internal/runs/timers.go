package runs

import (
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A wake is a message of a run to itself, or a notice of the worker that something is lost. The empty
// one is a probe.
type wake struct {
	Step string `json:"step,omitzero"` // the tag of a timer

	// These are of a signal in the overflow.
	Inbox  string  `json:"inbox,omitzero"`
	Number int     `json:"number,omitzero"`
	Signal *packed `json:"signal,omitzero"`

	// These are of a notice.
	Lost  string `json:"lost,omitzero"`
	Run   string `json:"run,omitzero"`
	Steps int    `json:"steps,omitzero"`
}

func (w *wake) typed() statefun.TypedValue { return statefun.Encoded(wire.WakeType, encode(w)) }

// A Term is when a timer ends: after a Delay, or at a Date.
type Term struct {
	Delay  time.Duration
	Date   time.Time
	IsDate bool
}

// Timer begins a sleep.
func (s *Scope) Timer(term Term) *Op { return s.timer(kindSleep, term) }

// WithTimeout returns a Scope that is over at the end of a term, unless stop is called before.
func (s *Scope) WithTimeout(term Term) (limited *Scope, stop func()) {
	r, t, next := s.run, s.timer(kindTimeout, term), *s
	next.timeouts = append(slices.Clip(s.timeouts), t)
	return &next, func() {
		if r.enter() == nil && t.err == nil && r.isLive && t.isOpen() && !t.isPast {
			r.j.change(t.entry).Left = true
			r.effects = append(r.effects, func(ctx *statefun.Context) { ctx.Cancel(r.j.key(t.entry)) })
		}
	}
}

// A worker takes the dates of these years. An earlier one is due as well, and a later one never comes.
var firstDate, lastDate = time.UnixMilli(1), time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

func (s *Scope) timer(kind string, term Term) *Op {
	r, o := s.enterWith(s.run.Workflow)
	if o.err != nil {
		return o
	}
	const longest = 250 * 365 * 24 * time.Hour // so that rounding up does not overflow
	o.delay, o.isDate = (min(max(term.Delay, 0), longest) + time.Millisecond - 1).Truncate(time.Millisecond), term.IsDate
	// The text has nanoseconds, so that no replay takes a term that was computed from the clock for the same.
	text, due := strconv.FormatInt(int64(term.Delay), 10), r.now+o.delay.Milliseconds()
	if term.IsDate {
		text, due = term.Date.UTC().Format(time.RFC3339Nano), dueOf(term.Date)
	}
	o.send = func(ctx *statefun.Context) { r.schedule(ctx, o) }
	isNew, in := r.expected() == nil, inputOf([]byte(text), reflect.ValueOf(text))
	if kind == kindTimeout && due <= r.now && !r.beginsNext(kind, in) {
		o.isPast, in = true, inputOf([]byte("past "+text), reflect.ValueOf("past "+text))
	}
	if r.begin(o, kind, in).err == nil && (isNew || o.isDate && r.isLive) {
		o.Due = due // A retry has cleared that of an old entry.
	}
	return o
}

// beginsNext reports whether the journal has a step at this place. A limit in the past has an input
// of its own, but not in a journal of 0.9.0, whose run began further steps until the timer fired.
func (r *run) beginsNext(text string, in input) bool {
	e := r.expected()
	return e != nil && e.Turn == r.turn && e.Name == numbered(text, r.names[text]+1) && in.matches(e.Input)
}

func dueOf(date time.Time) int64 {
	switch {
	case date.Before(firstDate):
		date = firstDate
	case date.After(lastDate):
		date = lastDate
	}
	due, _ := protocol.DueTime(date) // It is within the years.
	return due.UnixMilli()
}

// schedule sends the delayed message that ends a timer, or the pause before an attempt.
func (r *run) schedule(ctx *statefun.Context, o *Op) {
	key := r.j.key(o.entry)
	if r.j.Reverted { // A timer of a forgotten step may have the token, and the worker refuses a second one.
		ctx.Cancel(key)
	}
	if o.isDate {
		ctx.SendAtWithToken(time.UnixMilli(o.Due), r.self, r.wakeOf(o), key)
	} else {
		ctx.SendAfterWithToken(o.delay, r.self, r.wakeOf(o), key)
	}
}

func (r *run) wakeOf(o *Op) statefun.TypedValue {
	return identified((&wake{Step: r.j.tag(o.entry)}).typed(), r.j.key(o.entry), o.Due)
}
