package sf

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
)

// Options are the settings of an application on which its code depends. All others are keys of the
// generated module, which a second file can override.
type Options struct {
	// BacklogOrder must be stated by a program with a topic and a timer, TTL, window or workflow. For others, the default is ByArrival.
	BacklogOrder BacklogOrder
	// Registry is the URL of a schema registry, and may have placeholders. The values of all topics then have schemas.
	Registry string
	// RegistryKeys says that the keys of all topics have schemas too.
	RegistryKeys bool
	// Origins are those of the web pages that may be web clients, such as https://shop.example.com.
	Origins []string
}

// A BacklogOrder says how workers process the records that wait after an outage, or in an old topic.
type BacklogOrder string

const (
	// ByTime gives a backlog the live results: records, timers and TTLs go by the timestamps of the records.
	// A failing address stops all records of the functions behind it.
	ByTime BacklogOrder = plan.ByTime
	// ByArrival lets a failing key stop no other key's records. Delays count from the clock, so it also
	// suits a deadline for a record that the program's own output causes.
	ByArrival BacklogOrder = plan.ByArrival
)

func (o Options) addTo(b *builder) {
	if b.hasOptions {
		b.refuse(b.place, "it has sf.Options twice: write all options in one")
	}
	if !slices.Contains([]BacklogOrder{"", ByTime, ByArrival}, o.BacklogOrder) {
		b.refuse(b.place, "the BacklogOrder %q is unknown: write sf.ByTime or sf.ByArrival", o.BacklogOrder)
	}
	if o.RegistryKeys && o.Registry == "" {
		b.refuse(b.place, "RegistryKeys needs a schema registry: give its URL as Registry")
	}
	b.hasOptions, b.BacklogOrder, b.Registry, b.RegistryKeys, b.Origins = true, string(o.BacklogOrder), o.Registry, o.RegistryKeys, o.Origins
}

// A Service is an HTTP API to which functions send a [Request]. A zero value leaves the worker's default.
type Service struct {
	// Name is what the tag service of a Request says. Waiting requests are stored under it.
	Name string
	// URL and Headers may have placeholders, such as ${BANK_KEY}. Write secrets in that way, because the module is printed.
	URL     string
	Headers map[string]string
	// KeyHeader is the header with the key of a request. The default is Idempotency-Key.
	KeyHeader string
	// PerSecond limits the rate of requests. By default there is no limit.
	PerSecond int
	// Concurrent is how many requests run at once (32), and PerAddress how many of one address (1).
	Concurrent, PerAddress int
	// Timeout is that of one attempt (30 seconds).
	Timeout time.Duration
	// A request fails after MaxAttempts (10), or after the time GiveUpAfter (an hour).
	MaxAttempts int
	GiveUpAfter time.Duration
	// MaxAnswerBytes bounds the body of an answer (256 KiB).
	MaxAnswerBytes int
	// MaxWaiting is how many requests may wait (100,000).
	MaxWaiting int
}

func (s Service) addTo(b *builder) {
	id := b.qualified(s.Name)
	switch {
	case !validName.MatchString(s.Name):
		b.refuse(b.place, "%q is no name of a service: "+nameRule, s.Name)
	case id == b.Egress() || b.hasService(s.Name):
		b.refuse(b.place, "there are two egresses %s: give the service another name", id)
	case s.URL == "":
		b.refuse(b.place, "the service %s has no URL: to take it from the environment of the worker, write a placeholder such as ${BANK_URL}", s.Name)
	case !isWholeMilliseconds(s.Timeout) || !isWholeMilliseconds(s.GiveUpAfter):
		b.refuse(b.place, "Timeout and GiveUpAfter of the service %s must be whole milliseconds: write, for example, 30 * time.Second", s.Name)
	case min(s.PerSecond, s.Concurrent, s.PerAddress, s.MaxAttempts, s.MaxAnswerBytes, s.MaxWaiting) < 0:
		b.refuse(b.place, "the service %s has a number below zero", s.Name)
	}
	b.Services = append(b.Services, plan.Service{
		ID: id, URL: s.URL, Headers: s.Headers, KeyHeader: s.KeyHeader, PerSecond: s.PerSecond, Concurrent: s.Concurrent, PerAddress: s.PerAddress,
		Timeout: s.Timeout, MaxAttempts: s.MaxAttempts, GiveUpAfter: s.GiveUpAfter, MaxAnswerBytes: s.MaxAnswerBytes, MaxWaiting: s.MaxWaiting,
	})
}

func (b *builder) hasService(name string) bool {
	return slices.ContainsFunc(b.Services, func(s plan.Service) bool { return s.ID == b.qualified(name) })
}

func isWholeMilliseconds(d time.Duration) bool { return d >= 0 && d%time.Millisecond == 0 }

// Dependency declares a value that functions share, such as a pool of connections. Each field with
// the tag `dependency:"NAME"` gets it. Many handlers use the value at once.
//
// Only the commands that call functions call open, once, before the first call. If the value has a
// method Close, they call that after the last call has ended. The test kit can use a mock instead.
func Dependency[T any](name string, open func(ctx context.Context) (T, error)) Part {
	place := callersPlace()
	return partFunc(func(b *builder) {
		switch {
		case open == nil:
			b.refuse(place, "the dependency %s has no function that opens it", name)
		case b.dependency(name) != nil:
			b.refuse(place, "there are two dependencies %s: give each its own name", name)
		}
		b.Dependencies = append(b.Dependencies, &plan.Dependency{
			Name: name, Type: reflect.TypeFor[T](), Open: func(ctx context.Context) (any, error) { return open(ctx) },
		})
	})
}

func (b *builder) dependency(name string) *plan.Dependency {
	if i := slices.IndexFunc(b.Dependencies, func(d *plan.Dependency) bool { return d.Name == name }); i >= 0 {
		return b.Dependencies[i]
	}
	return nil
}

// A Middleware runs around each handler of the application, and calls it through next. The first
// middleware is the outermost. [Context.WithContext] gives the handler a span or a deadline.
//
// If it does not call next, the message is skipped. It may replace an error of the handler by another,
// but cannot drop it or call next again, because the handler may have done half of its work.
type Middleware func(ctx *Context, message any, next func(ctx *Context) error) error

func (m Middleware) addTo(b *builder) {
	if m == nil {
		b.refuse(b.place, "a middleware is nil")
	}
	b.middleware = append(b.middleware, m)
}
