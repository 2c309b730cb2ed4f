package statefun_test

import (
	"bytes"
	"errors"
	"net/http/httptest"
	"runtime"
	"strconv"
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

func TestAServedAnswerStopsGrowingAtTheLimitOfItsWorker(t *testing.T) {
	const limit = 1 << 20
	times, buffer := 0, make([]byte, 10_000)
	h := handler(t, func(ctx *statefun.Context, _ statefun.Message) error {
		for range times {
			ctx.Egress("test/kafka", statefun.KafkaRecord{Topic: "t", Value: buffer})
		}
		return nil
	})
	serve := func(named, contentType string, content []byte) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/", bytes.NewReader(content))
		r.Header.Set("Content-Type", contentType)
		if named != "" {
			r.Header.Set(protocol.AnswerBytesHeader, named)
		}
		h.ServeHTTP(w, r)
		return w
	}
	request := toFunction(requestWith(nil))
	for name, statusOf := range map[string]func(named string) int{
		"alone": func(named string) int { return serve(named, "", request).Code },
		"in a bundle": func(named string) int {
			return int(answersOf(t, serve(named, bundleType, bundled(request)).Body)[0].status)
		},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		times = 5000
		status := statusOf(strconv.Itoa(limit))
		runtime.ReadMemStats(&after)
		if copied := after.TotalAlloc - before.TotalAlloc; status != protocol.AnswerTooLargeStatus || copied > 10*limit {
			t.Errorf("%s: after %d bytes the call ends with status %d", name, copied, status)
		}
		times = 104
		if status := statusOf(strconv.Itoa(limit)); status != 200 {
			t.Errorf("%s: an answer just below the limit has status %d", name, status)
		}
		times = 200
		if status := statusOf(""); status != 200 {
			t.Errorf("%s: a runtime that names no limit gets status %d", name, status)
		}
	}
}
