package statefuntest_test

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

func TestAMessageHasTheIDOfItsRecordOrTheOneThatTheWorkerGaveIt(t *testing.T) {
	var ids []string
	fn := statefun.Function{Type: "test/f", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		ids = append(ids, ctx.MessageID())
		return nil
	}}
	h := statefuntest.New(t, fn)
	value := statefun.String.Of("v")
	h.Send(fn.Type.At("a"), statefuntest.Forwarded(value, statefun.Origin{Topic: "in", Partition: 2, Offset: 7}))
	h.Send(fn.Type.At("a"), value.WithHeaders(statefun.Header{Key: "statefun.kafka/id", Value: []byte("test/g/in/0/1.0")}))
	for i, want := range []string{"test/f/in/2/7", "test/g/in/0/1.0"} {
		if ids[i] != want {
			t.Errorf("message %d has the id %q, want %q", i, ids[i], want)
		}
	}
}
