package statefun_test

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

func TestAnAnswerInProcessStopsGrowingAtItsLimit(t *testing.T) {
	const limit = 1 << 20
	buffer := make([]byte, 10_000)
	value := statefun.Encoded("test/raw", buffer)
	for name, send := range map[string]func(*statefun.Context){
		"records":          func(ctx *statefun.Context) { ctx.Egress("test/kafka", statefun.KafkaRecord{Topic: "t", Value: buffer}) },
		"messages":         func(ctx *statefun.Context) { ctx.Send(ctx.Self(), value) },
		"delayed messages": func(ctx *statefun.Context) { ctx.SendAfter(time.Second, ctx.Self(), value) },
		"replies":          func(ctx *statefun.Context) { ctx.Reply(value) },
	} {
		t.Run(name, func(t *testing.T) {
			var times int
			call := statefun.InProcess(handler(t, func(ctx *statefun.Context, _ statefun.Message) error {
				for range times {
					send(ctx)
				}
				return nil
			}))
			request := requestWith(nil)
			request.AnswerBytes, request.Invocations[0] = limit, protocol.AppendInvocation(nil, &request.Target, protocol.AppendTypedValue(nil, "test/raw", nil))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			times = 5000
			err := call(t.Context(), request, &protocol.Answer{})
			runtime.ReadMemStats(&after)
			if copied := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, protocol.ErrAnswerTooLarge) || copied > 10*limit {
				t.Errorf("after %d bytes the call ends with %v", copied, err)
			}
			var a protocol.Answer
			times = 104 // just below the limit
			if err := call(t.Context(), request, &a); err != nil || len(a.Egresses)+len(a.Messages)+len(a.Delayed) != times {
				t.Errorf("the next answer has %d bytes: %v", protocol.SizeAnswer(&a), err)
			}
		})
	}
}
