package statefuntest_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

func TestAForgottenInstanceHasNoStateAndNoTimer(t *testing.T) {
	tombstone := statefun.KafkaTombstone{Topic: "customers", Key: "a"}
	h := statefuntest.New(t, statefun.Function{Type: counterType, Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		text, err := statefun.String.From(m)
		if text == "erase" { // It does not name the state.
			ctx.Forget()
			ctx.Egress("test/out", tombstone)
			return nil
		}
		count.Set(ctx, 1)
		ctx.SendAfter(time.Hour, ctx.Self(), statefun.String.Of("remind"))
		return err
	}})
	h.Send(counterType.At("a"), statefun.String.Of("visit"))
	h.Send(counterType.At("b"), statefun.String.Of("visit"))
	h.Send(counterType.At("a"), statefun.String.Of("erase"))
	h.Advance(time.Hour)
	for id, want := range map[string]bool{"a": false, "b": true} {
		if _, present := statefuntest.State(h, counterType.At(id), count); present != want {
			t.Errorf("%s has a state: %t", id, present)
		}
	}
	if got := h.Kafka("test/out"); !reflect.DeepEqual(got, []statefun.KafkaRecord{{Topic: "customers", Key: "a", Value: nil}}) {
		t.Errorf("got %+v", got)
	}
}
