// Command own serves the benchmark's functions on this project's Go SDK, which takes many calls in one request.
//
// bench/counter, bench/order, bench/web and bench/hop0 … bench/hop3 do what those of test/bench/function do.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

// lastHop is the number of the hop that writes to the egress.
const lastHop = 3

const egress statefun.TypeName = "bench/out"

var (
	values = statefun.Bytes("bench/record")
	count  = statefun.Value[int64]("count")
)

// meter counts HTTP requests, whatever calls they carry, and inputs.
type meter struct{ requests, invocations atomic.Int64 }

func (m *meter) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	_ = json.NewEncoder(w).Encode(map[string]int64{"calls": m.requests.Load(), "invocations": m.invocations.Load()})
}

// counting returns the function that counts, and hands the value that read makes of its input to next.
func (m *meter) counting(read func([]byte) ([]byte, error), next func(*statefun.Context, []byte)) func(*statefun.Context, statefun.Message) error {
	return func(ctx *statefun.Context, message statefun.Message) error {
		m.invocations.Add(1)
		n, err := count.Get(ctx)
		if err != nil {
			return err
		}
		count.Set(ctx, n+1)
		value, err := values.From(message)
		if err == nil {
			value, err = read(value)
		}
		if err != nil {
			return err
		}
		record.SetCount(value, n+1)
		next(ctx, value)
		return nil
	}
}

// functions are all functions; the last of each chain writes to the topic.
func functions(m *meter, topic string) []statefun.Function {
	out := func(ctx *statefun.Context, value []byte) {
		ctx.Egress(egress, statefun.KafkaRecord{Topic: topic, Key: ctx.Self().ID, Value: value})
	}
	function := func(name string, next func(*statefun.Context, []byte)) statefun.Function {
		asItIs := func(value []byte) ([]byte, error) { return value, nil }
		return statefun.Function{Type: statefun.TypeName(name), States: []statefun.State{count}, Invoke: m.counting(asItIs, next)}
	}
	answer := func(ctx *statefun.Context, value []byte) { ctx.Reply(values.Of(value)) }
	all := []statefun.Function{function("bench/counter", out), function("bench/web", answer), function(hopName(lastHop), out)}
	all = append(all, statefun.Function{Type: "bench/order", States: []statefun.State{count}, Invoke: m.counting(record.OfOrder, out)})
	for n := range lastHop {
		next := statefun.TypeName(hopName(n + 1))
		all = append(all, function(hopName(n), func(ctx *statefun.Context, value []byte) {
			ctx.Send(next.At(ctx.Self().ID), values.Of(value))
		}))
	}
	return all
}

func hopName(n int) string { return "bench/hop" + strconv.Itoa(n) }

func main() {
	listen := flag.String("listen", "127.0.0.1:0", "address to serve on; the chosen one is the first line of the output")
	topic := flag.String("egress-topic", "bench-out", "topic that the functions write to")
	flag.Parse()
	if err := serve(*listen, *topic); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serve(listen, topic string) error {
	m := &meter{}
	handler, err := statefun.NewHandler(functions(m, topic)...)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return fmt.Errorf("listen on %s: %w", listen, err)
	}
	fmt.Println(l.Addr())
	mux := http.NewServeMux()
	mux.Handle("/meter", m)
	mux.HandleFunc("/functions", func(w http.ResponseWriter, r *http.Request) {
		m.requests.Add(1)
		handler.ServeHTTP(w, r)
	})
	return http.Serve(l, mux)
}
