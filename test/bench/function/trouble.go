package main

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
)

const (
	// slowCall is how long a call takes in the mean where the function is slow.
	slowCall = 15 * time.Second
	// forever is longer than any caller waits.
	forever = 24 * time.Hour
	// concurrencyLimit is how many calls the throttled function takes at once, and servedCall is how long each of them takes.
	concurrencyLimit = 20
	servedCall       = time.Second
	// verboseCall is how long a call takes that answers too much: long enough that its output keeps no processor busy.
	verboseCall = 5 * time.Second
)

// newTrouble serves bench/trouble, which counts its inputs and writes nothing but when it answers too much: then each
// input goes to the topic.
func newTrouble(kind, topic string) (http.Handler, error) {
	m := &meter{}
	function := statefun.StatefulFunctionSpec{FunctionType: statefun.TypeNameFrom("bench/trouble"), States: []statefun.ValueSpec{count},
		Function: statefun.StatefulFunctionPointer(func(ctx statefun.Context, message statefun.Message) error {
			m.invocations.Add(1)
			var n int64
			ctx.Storage().Get(count, &n)
			ctx.Storage().Set(count, n+1)
			if kind == "verbose" {
				ctx.SendEgress(statefun.KafkaEgressBuilder{Target: egress, Topic: topic, Key: ctx.Self().Id, Value: message.RawValue()})
			}
			return nil
		})}
	b := statefun.StatefulFunctionsBuilder()
	if err := b.WithSpec(function); err != nil {
		return nil, fmt.Errorf("register bench/trouble: %w", err)
	}
	good := b.AsHandler()
	// Times are spread by a fifth, as they are where a function waits for something. With equal times hundreds of calls would end, and
	// the next ones begin, in the same millisecond.
	after := func(mean time.Duration) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			// Only when the body is read does the server see that a caller has gone.
			body, err := io.ReadAll(r.Body)
			if err != nil {
				return
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
			select {
			case <-time.After(mean*4/5 + rand.N(mean*2/5)):
				good.ServeHTTP(w, r)
			case <-r.Context().Done():
			}
		}
	}
	kinds := map[string]http.Handler{
		"calm":      good,
		"slow":      after(slowCall),
		"hanging":   after(forever),
		"throttled": throttled(after(servedCall)),
		"failing": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "out of order", http.StatusInternalServerError)
		}),
		"verbose": after(verboseCall),
	}
	bad, known := kinds[kind]
	if !known {
		return nil, fmt.Errorf("no trouble is called %q", kind)
	}
	mux := http.NewServeMux()
	mux.Handle("/meter", m)
	mux.HandleFunc("/functions", func(w http.ResponseWriter, r *http.Request) {
		m.calls.Add(1)
		bad.ServeHTTP(w, r)
	})
	return mux, nil
}

// throttled admits concurrencyLimit calls at once, and refuses the others as a service with a rate limit does.
func throttled(next http.Handler) http.Handler {
	taken := make(chan struct{}, concurrencyLimit)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case taken <- struct{}{}:
			defer func() { <-taken }()
			next.ServeHTTP(w, r)
		default:
			w.Header().Set("Retry-After", "1")
			http.Error(w, "too many requests", http.StatusTooManyRequests)
		}
	})
}
