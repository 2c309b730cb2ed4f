package sftest

import (
	"reflect"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// State returns the struct of an address, with the states that are stored. For an sf.Map or an
// sf.Lazy, use [Visit].
func State[S any](k *Kit, id string) S {
	k.t.Helper()
	f := functionOf[S](k)
	state, err := f.Load(k.lookup(f, id))
	k.must(err)
	return state.(S)
}

func functionOf[S any](k *Kit) *plan.Function {
	k.t.Helper()
	i := slices.IndexFunc(k.app.Functions, func(f *plan.Function) bool { return f.Type == reflect.TypeFor[S]() })
	if i < 0 {
		k.fatalf("%s is no function of the application: name its struct, without *", reflect.TypeFor[S]())
	}
	return k.app.Functions[i]
}

func (k *Kit) lookup(f *plan.Function, id string) plan.Lookup {
	return func(state *statefun.ValueSpec[[]byte]) ([]byte, bool) {
		return statefuntest.State(k.harness, f.Name.At(id), state)
	}
}

// visitType is that of the message with which Visit calls a function.
var visitType = statefun.Bytes("sftest/visit")

// Visit calls visit as if it were a handler of an address. So a test can read maps, or set states
// before it begins. Like any handler, visit may be called several times, and counts as a call for
// expireAfterCall.
func Visit[S any](k *Kit, id string, visit func(ctx *sf.Context, function *S) error) {
	k.t.Helper()
	f := functionOf[S](k)
	switch {
	case f.Visit == nil:
		k.fatalf("%s is a function of windows or batches, and has no states", f.Name)
	case k.isDown:
		k.fatalf("Visit needs the workers, which are down: use State")
	}
	k.visit = func(ctx, function any) error { return visit(ctx.(*sf.Context), function.(*S)) }
	k.deliver(statefuntest.WireMessage{Target: wireAddress(f.Name.At(id)), Argument: k.identified(visitType.Of(nil), k.Now())})
}

// functions returns the application's functions, which also take the message of Visit.
func (k *Kit) functions() (functions []statefun.Function) {
	for _, f := range k.app.Functions {
		code := f.Code
		if f.Visit != nil {
			code.Invoke = func(ctx *statefun.Context, m statefun.Message) error {
				if visitType.Is(m) {
					return f.Visit(ctx, k.visit)
				}
				return f.Code.Invoke(ctx, m)
			}
		}
		functions = append(functions, code)
	}
	return functions
}
