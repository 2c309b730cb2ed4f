package embedded_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/embedded"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

type payment struct {
	UserID string
	Cents  int64
}

var paymentType = statefun.JSON[payment]("shop/Payment")

// deliveries runs ingresses with a function that passes its messages on to a sink, which tells "ID VALUE".
func deliveries[T any](t *testing.T, o embedded.Options, typ statefun.Type[T], in ...embedded.Ingress) (*embedded.App, func(n int) []string) {
	t.Helper()
	app, delivered := embedded.New("shop", o), make(chan string, 100)
	for _, one := range in {
		app.Ingress(one)
	}
	app.Function(statefun.Function{Type: shelfType, Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		ctx.Egress("shop/sink", m.TypedValue())
		return nil
	}})
	embedded.Sink(app, "shop/sink", typ, func(_ context.Context, d embedded.Delivery[T]) error {
		delivered <- fmt.Sprintf("%s %v", d.Sender, d.Value)
		return nil
	})
	start(t, app)
	return app, func(n int) (got []string) {
		for range n {
			got = append(got, wait.Receive(t, "a delivery", delivered))
		}
		slices.Sort(got)
		return got
	}
}

func byUser(r embedded.Record[payment], to *embedded.Router) error {
	to.Send(shelfType.At(r.Value.UserID), r.TypedValue())
	return nil
}

func TestRoutesAndSinksDecodeAsFunctionsDo(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app, next := deliveries(t, quiet(t), paymentType,
			embedded.Topics("shop/routed", paymentType, byUser, "routed").FromEarliest(),
			embedded.Topics("shop/keyed", paymentType, embedded.ByKey[payment](shelfType), "keyed").FromEarliest())
		produce(t, brokersOf(t, app), "routed", `1={"user_id":"ada","cents":5}`, `2={"userId":"bob","cents":7.0}`)
		produce(t, brokersOf(t, app), "keyed", `eve={"user_id":"eve","cents":"9"}`)
		if got, want := next(3), []string{"ada {ada 5}", "bob {bob 7}", "eve {eve 9}"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// slowCodec cannot reach its service at first.
type slowCodec struct{ failures *atomic.Int64 }

func (slowCodec) Append(dst []byte, value string) ([]byte, error) { return append(dst, value...), nil }

func (c slowCodec) Decode(src []byte) (string, error) {
	if c.failures.Add(-1) >= 0 {
		return "", context.DeadlineExceeded
	}
	return string(src), nil
}

func TestAValueIsNoDeadLetterBecauseItsCodecCannotWorkForNow(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		codec := slowCodec{new(atomic.Int64)}
		codec.failures.Store(2) // in the ingress, and in the sink
		typ := statefun.NewType[string]("shop/Slow", codec)
		in := embedded.Go("shop/in", typ, embedded.ByKey[string](shelfType))
		_, next := deliveries(t, quiet(t), typ, in)
		if err := in.Append(wait.Context(t), "ada", "tea"); err != nil {
			t.Fatal(err)
		}
		if got := next(1); got[0] != "ada tea" {
			t.Errorf("got %q", got)
		}
	})
}
