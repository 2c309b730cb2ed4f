package clitest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
)

// Greeter is a module with an ingress of wrapped strings; BROKER stands for its address.
const Greeter = `kind: io.statefun.endpoints.v2/http
spec:
  functions: greeter/*
  urlPathTemplate: http://127.0.0.1:1/statefun
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: greeter/names
  address: BROKER
  consumerGroupId: greeter
  startupPosition:
    type: earliest
  topics:
    - topic: names
      valueType: io.statefun.types/string
      targets: [greeter/person]
---
kind: io.statefun.kafka.v1/egress
spec:
  id: greeter/greetings
  address: BROKER
`

// GreeterAt returns the module Greeter with the URL of its function.
func GreeterAt(url string) string {
	return strings.Replace(Greeter, "http://127.0.0.1:1/statefun", url, 1)
}

// ServeGreeter serves a function of the official SDK that counts how often each name came and greets it.
func ServeGreeter(t *testing.T) *httptest.Server {
	t.Helper()
	count := statefun.ValueSpec{Name: "count", ValueType: statefun.Int32Type}
	builder := statefun.StatefulFunctionsBuilder()
	err := builder.WithSpec(statefun.StatefulFunctionSpec{
		FunctionType: statefun.TypeNameFrom("greeter/person"),
		States:       []statefun.ValueSpec{count},
		Function: statefun.StatefulFunctionPointer(func(ctx statefun.Context, message statefun.Message) error {
			var seen int32
			ctx.Storage().Get(count, &seen)
			seen++
			ctx.Storage().Set(count, seen)
			ctx.SendEgress(statefun.KafkaEgressBuilder{
				Target: statefun.TypeNameFrom("greeter/greetings"), Topic: "greetings", Key: ctx.Self().Id,
				Value: []byte(fmt.Sprintf("%s no. %d", message.AsString(), seen)),
			})
			return nil
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	return ServeHTTP(t, builder.AsHandler())
}

// ServeHanging serves functions that never answer; called has a value once one was called.
func ServeHanging(t *testing.T) (server *httptest.Server, called chan struct{}) {
	t.Helper()
	called = make(chan struct{}, 1)
	release := make(chan struct{})
	server = ServeHTTP(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		select {
		case called <- struct{}{}:
		default:
		}
		<-release
	}))
	t.Cleanup(func() { close(release) })
	return server, called
}
