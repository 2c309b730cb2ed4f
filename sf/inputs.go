package sf

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/cron"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// An Input says what reaches a function from outside the application, or how: [In], [Web], [Cron],
// [From], [Windows], [Batch], [Prefetch] or [TimesOut].
type Input interface{ bindInput(f *function) }

type inputFunc func(*function)

func (in inputFunc) bindInput(f *function) { in(f) }

// Web lets web clients send M. A plain JSON body is read as the M of a function's first Web. The
// client gets the handler's reply, or status 204 if the handler has none.
//
// With Web[sf.WebRequest], the function gets each request as a whole, as a webhook needs it.
//
// The settings apply to the whole function. So only one Web needs the names, but all must agree on Anonymous.
type Web[M any] struct {
	// Headers and Query name the headers and the parameters of the query that reach the function. It gets
	// no others. A name may end with *.
	Headers, Query []string
	// KeyHeader is the header by which a repeated request counts once, besides Idempotency-Key.
	KeyHeader string
	// Anonymous lets clients send without a token. The handler must then check their signature.
	Anonymous bool
}

func (w Web[M]) bindInput(f *function) {
	t, own, whole := reflect.TypeFor[M](), &f.Web, statefun.WebRequestType.Name()
	if h := accept[M](f, "sf.Web"); h != nil {
		h.isForWeb = true
	}
	own.Types = append(own.Types, typeName(f.builder.Name, t))
	switch {
	case f.windowOf != nil:
		f.refuse("a function of windows does not answer web clients: let another function take their messages, and send them on")
	case builtIn[t] != nil && t.Kind() == reflect.Struct && t != reflect.TypeFor[WebRequest]():
		f.refuse("web clients cannot send %s, which only the worker sends", t)
	case len(own.Types) > 1 && slices.Contains(own.Types, whole):
		f.refuse("with sf.WebRequest the function gets every request as a whole: remove its other sf.Web")
	case len(own.Types) == 1 && withoutPointer(t).Kind() != reflect.Struct:
		f.refuse("a body in JSON has the type of the first sf.Web, so that cannot be %s: begin with a struct", t)
	case len(own.Types) > 1 && own.Anonymous != w.Anonymous:
		f.refuse("only some of its sf.Web are Anonymous, but a function needs a token for all messages or for none: " +
			"let another function take the anonymous ones")
	case own.KeyHeader != "" && w.KeyHeader != "" && own.KeyHeader != w.KeyHeader:
		f.refuse("it has the KeyHeader %s and %s: keep one", own.KeyHeader, w.KeyHeader)
	}
	f.addWebNames(&own.Headers, w.Headers, webnames.CheckHeader)
	f.addWebNames(&own.Query, w.Query, webnames.CheckParameter)
	own.KeyHeader, own.Anonymous = cmp.Or(own.KeyHeader, w.KeyHeader), own.Anonymous || w.Anonymous
}

func (f *function) addWebNames(list *[]string, names []string, check func(string) error) {
	for _, name := range names {
		if err := check(name); err != nil {
			f.refuse("sf.Web cannot list %q: %v", name, err)
		}
		if !slices.Contains(*list, name) {
			*list = append(*list, name)
		}
	}
}

// Cron sends a function a [Tick] at set times. The id of the address is the name of the function.
type Cron struct {
	// Times is a cron expression of five fields, such as "30 2 * * mon-fri".
	Times string
	// Zone is a time zone, such as Europe/Berlin. The default is UTC.
	Zone string
	// Missed says which of the ticks that an outage has held up are sent. The default is MissedAll.
	Missed Missed
}

// Missed says which of the ticks of a [Cron] that an outage has held up are sent.
type Missed string

// These are the values of [Missed].
const (
	MissedLast Missed = "last"
	MissedAll  Missed = "all"
	MissedNone Missed = "none"
)

func (c Cron) bindInput(f *function) {
	f.refuseReply(accept[Tick](f, "sf.Cron"), "sf.Cron")
	_, err := cron.Parse(c.Times, cmp.Or(c.Zone, "UTC"))
	switch {
	case f.Schedule != nil:
		f.refuse("a function can have only one sf.Cron: add a function for the other one")
	case !slices.Contains([]Missed{"", MissedLast, MissedAll, MissedNone}, c.Missed):
		f.refuse("sf.Cron has the Missed %q: write sf.MissedLast, sf.MissedAll or sf.MissedNone", c.Missed)
	case err != nil && !strings.Contains(c.Times+c.Zone, "${"): // Only the worker can check placeholders.
		f.refuse("sf.Cron: %v", err)
	}
	f.Schedule = &plan.Schedule{Cron: c.Times, Zone: c.Zone, Missed: string(c.Missed)}
}

// From lets a function take M from a source that the application does not declare. That is another
// program, or earlier code: a removed timer, sender or request may have left messages that still
// wait. For the answers to such requests, M is a [Response].
type From[M any] struct{}

func (From[M]) bindInput(f *function) {
	if response, is := reflect.New(reflect.TypeFor[M]()).Interface().(interface{ acceptIn(*function, string) }); is {
		response.acceptIn(f, "sf.From")
		return
	}
	accept[M](f, "sf.From")
}

// TimesOut says that the function's timers are timeouts for the function S. By default a timer waits
// for the replies to earlier messages, as a deadline must. With TimesOut, it fires while S is slow or
// down, and states expire. With [Remote], S stands for all functions of other programs to which the
// function sends.
type TimesOut[S any] struct{}

func (TimesOut[S]) bindInput(f *function) {
	switch slow := f.builder.byType[reflect.TypeFor[S]()]; {
	case len(f.timers) == 0 && f.UseOfTime == "":
		f.refuse("it has sf.TimesOut, but no timer or TTL: give sf.TimesOut to the function that has the timer")
	case reflect.TypeFor[S]() == reflect.TypeFor[Remote]():
		f.TimesOut = append(f.TimesOut, f.remotes()...)
	case slow == nil:
		f.refuse("it times out %s, which is no function of the application", reflect.TypeFor[S]())
	default:
		f.TimesOut = append(f.TimesOut, slow.Name)
	}
}

// remotes returns the functions of other programs to which the function sends.
func (f *function) remotes() []statefun.TypeName {
	others := slices.DeleteFunc(slices.Clone(f.Sends), func(n statefun.TypeName) bool { return strings.HasPrefix(string(n), f.builder.Name+"/") })
	if len(others) == 0 {
		f.refuse("it times out sf.Remote, but sends to no function of another program")
	}
	return others
}
