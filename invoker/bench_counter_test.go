package invoker

import (
	"bytes"
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// counterHandler serves the counting function of test/bench.
func counterHandler(b *testing.B) *statefun.Handler {
	values, count := statefun.Bytes("bench/record"), statefun.Value[int64]("count")
	invoke := func(ctx *statefun.Context, m statefun.Message) error {
		n, err := count.Get(ctx)
		if err != nil {
			return err
		}
		count.Set(ctx, n+1)
		value, err := values.From(m)
		ctx.Egress("bench/out", statefun.KafkaRecord{Topic: "bench-1234567-out", Key: ctx.Self().ID, Value: value})
		return err
	}
	h, err := statefun.NewHandler(statefun.Function{Type: statefun.TypeName(anybody.Type.String()), States: []statefun.State{count}, Invoke: invoke})
	if err != nil {
		b.Fatal(err)
	}
	return h
}

// forCounterRequests runs a benchmark for a new id with one message, and for a known id with many.
func forCounterRequests(b *testing.B, run func(*testing.B, *protocol.Request)) {
	for _, messages := range []int{1, 16} {
		r := &protocol.Request{Target: protocol.Address{Type: anybody.Type, ID: "k1234567"}, States: []protocol.StateValue{{Name: "count"}}}
		if messages > 1 {
			r.States[0] = protocol.StateValue{Name: "count", Type: string(statefun.Int64.Name()), Value: []byte("\x0912345678"), Present: true}
		}
		for range messages {
			r.Invocations = append(r.Invocations, protocol.AppendIngressInvocation(nil, "bench/record", bytes.Repeat([]byte("x"), 100)))
		}
		b.Run(fmt.Sprint(messages), func(b *testing.B) {
			b.ReportAllocs()
			run(b, r)
		})
	}
}

// takeRecords checks that an answer has Kafka records, and empties it.
func takeRecords(b *testing.B, a *protocol.Answer, err error) {
	if err != nil || len(a.Egresses) == 0 {
		b.Fatal("the call has brought no record:", err)
	}
	protocol.ResetAnswer(a)
}

// BenchmarkCounterInProcess is one call, from its request to its parsed answer.
func BenchmarkCounterInProcess(b *testing.B) {
	forCounterRequests(b, func(b *testing.B, r *protocol.Request) {
		e := module.DefaultEndpoint()
		e.Transport = module.DefaultTransport(module.TransportInProcess)
		p, ctx := NewInProcess(&e, statefun.InProcess(counterHandler(b)), Shared{}), b.Context()
		var a protocol.Answer
		var series Series
		for b.Loop() {
			_, err := p.Call(ctx, &series, r, &a, time.Now())
			takeRecords(b, &a, err)
		}
	})
}

// BenchmarkCounterInBundles is the same over HTTP, for both sides. With -cpu 1 its time is processor time.
func BenchmarkCounterInBundles(b *testing.B) {
	forCounterRequests(b, func(b *testing.B, r *protocol.Request) {
		server := httptest.NewServer(counterHandler(b))
		defer server.Close()
		c := newCaller(b, server.URL, async())
		if _, err := c.Call(b.Context(), r.Target, protocol.AppendToFunction(nil, r.Target, r.States, r.Invocations), nil); err != nil {
			b.Fatal(err)
		}
		write := func(dst []byte) ([]byte, error) {
			return protocol.Generation3.AppendRequest(dst, r.Target, r.States, r.Invocations)
		}
		var a protocol.Answer
		b.ResetTimer()
		const calls = 128
		parts := 0
		for done := 0; done < b.N; done += calls {
			bundle := c.NewBundle(r.Target.Type)
			for range calls {
				bundle.Add(write)
			}
			bundle.Send(b.Context(), func(outcomes []Outcome) {
				parts++
				for i := range outcomes {
					takeRecords(b, &a, protocol.ParseAnswerInto(&a, protocol.Generation3, outcomes[i].Body))
				}
			})
		}
		b.ReportMetric(float64(parts*calls)/float64(b.N), "parts/bundle")
	})
}
