package statefuntest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

func TestAFunctionSeesTheKeyOfItsRecord(t *testing.T) {
	var got []string
	fn := statefun.Function{Type: "test/f", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		key, present := ctx.RecordKey()
		got = append(got, fmt.Sprint(key, ":", present))
		if key == "pass on" {
			ctx.Send(ctx.Self().Type.At("b"), m.TypedValue())
		}
		return nil
	}}
	h, value := statefuntest.New(t, fn), statefun.String.Of("v")
	record := statefuntest.Forwarded(value, statefun.Origin{Topic: "in"})
	keyless := record.WithHeaders(statefun.Header{Key: "statefun.kafka/key"})
	for _, v := range []statefun.TypedValue{value, record, keyless, statefuntest.Keyed(record, ""), statefuntest.Keyed(record, "pass on")} {
		h.Send(fn.Type.At("a"), v)
	}
	if want := []string{":false", "a:true", ":false", ":true", "pass on:true", ":false"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	unread := record.WithHeaders(statefun.Header{Key: "statefun.kafka/unread-key"})
	if err := h.Try(fn.Type.At("a"), unread); err == nil || !strings.Contains(err.Error(), "schema registry") {
		t.Errorf("a key that the worker could not read gives %v", err)
	}
}
