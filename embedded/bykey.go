package embedded

import (
	"fmt"
	"runtime"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Keyed is a [Route] that tells its targets before the first record: Run holds them against the functions.
type Keyed[T any] func(r Record[T], to *Router) error

// ByKey is the usual route: a message with the record's value for each of the functions, to the instance that has the
// record's key as its id. Run refuses a function that nobody serves.
func ByKey[T any](functions ...statefun.TypeName) Keyed[T] {
	return func(r Record[T], to *Router) error {
		if to.asks != nil {
			// A Keyed of the program may pass the question on to this one, and still do something else with some records. Only the caller shows that.
			_, here, _, _ := runtime.Caller(0)
			_, asker, _, known := runtime.Caller(1)
			*to.asks = keyedRoute{targets: append([]statefun.TypeName{}, functions...), onlyByKey: known && asker == here}
			return nil
		}
		if !r.HasKey() {
			return fmt.Errorf("it has no key, which is the id of its targets (%s): produce it with a UTF-8 key", names(functions))
		}
		value := r.TypedValue()
		for _, f := range functions {
			to.Send(f.At(r.Key), value)
		}
		return nil
	}
}

// A keyedRoute is what a Keyed tells of itself.
type keyedRoute struct {
	targets   []statefun.TypeName // nil: it does not tell them
	onlyByKey bool                // it is the result of ByKey, with no code of the program around it
}

// ask lets a Keyed tell of itself. It must be in the same file as ByKey.
func ask[T any](route Keyed[T]) (told keyedRoute) {
	_ = route(Record[T]{}, &Router{asks: &told})
	return told
}

// withoutRouter returns a route that does what ByKey does, without a Record, a Router or a name to check for each record. It leaves large records,
// and wrong keys and names, to the general route.
func withoutRouter[T any](t statefun.Type[T], decode func([]byte) (T, error), functions []statefun.TypeName, general ingress.Route) ingress.Route {
	if _, _, err := t.Name().Split(); err != nil {
		return general
	}
	var targets []protocol.TypeName
	for _, f := range functions {
		namespace, name, err := f.Split()
		if err != nil {
			return general
		}
		targets = append(targets, protocol.TypeName{Namespace: namespace, Name: name})
	}
	takesAll := any(t) == any(statefun.Bytes(t.Name()))
	return func(r *kgo.Record, to func(protocol.Address, []byte)) error {
		if r.Key == nil || r.Value == nil || len(r.Value) > argumentKept/2 || !utf8.Valid(r.Key) {
			return general(r, to)
		}
		if !takesAll {
			if _, err := decode(r.Value); err != nil && blamesValue(err) { // After other errors the function tries again.
				return err
			}
		}
		id, argument := string(r.Key), arguments.Get().(*[]byte)
		*argument = protocol.AppendTypedValue((*argument)[:0], string(t.Name()), r.Value)
		for _, target := range targets {
			to(protocol.Address{Type: target, ID: id}, *argument)
		}
		arguments.Put(argument)
		return nil
	}
}
