// Command function serves the benchmark's functions on the official Go SDK, in a process of its own.
//
// bench/counter counts the records of its id in its state, writes the count into the value and sends it to the
// egress topic. bench/hop0 … bench/hop3 do the same, but the first three pass the value on to the next hop.
// bench/sleeper counts too and sleeps before it answers, bench/work spends on each input the time that --work gives, and
// bench/neighbour0 to 8 count like bench/counter. bench/storm0 sends one message to each of many bench/storm1,
// each of which does so to bench/storm2, which counts. bench/web counts and answers its caller. bench/order counts
// orders in JSON. bench/reminder counts a record when the timer arrives that it has set for it.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"

	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
	"github.com/statefun-kafka/statefun-kafka/test/bench/servicetime"
)

// lastHop is the number of the hop that writes to the egress.
const lastHop = 3

// neighbours are the functions that have to be unmoved while another is in trouble.
const neighbours = 9

// rawType carries a record's value as it is.
type rawType struct{ name statefun.TypeName }

// GetTypeName is part of statefun.SimpleType.
func (r rawType) GetTypeName() statefun.TypeName { return r.name }

// Deserialize is part of statefun.SimpleType.
func (r rawType) Deserialize(from io.Reader, receiver any) error {
	b, err := io.ReadAll(from)
	if err != nil {
		return fmt.Errorf("read a value: %w", err)
	}
	to, ok := receiver.(*[]byte)
	if !ok {
		return fmt.Errorf("receiver of a value is a %T, want *[]byte", receiver)
	}
	*to = b
	return nil
}

// Serialize is part of statefun.SimpleType.
func (r rawType) Serialize(to io.Writer, data any) error {
	b, ok := data.([]byte)
	if !ok {
		return fmt.Errorf("value is a %T, want []byte", data)
	}
	_, err := to.Write(b)
	return err
}

var (
	recordType = rawType{statefun.TypeNameFrom("bench/record")}
	egress     = statefun.TypeNameFrom("bench/out")
	count      = statefun.ValueSpec{Name: "count", ValueType: statefun.Int64Type}
)

// meter counts what the runtime asked for, so that the report can tell how many inputs one call carried.
type meter struct{ calls, invocations atomic.Int64 }

func (m *meter) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	_ = json.NewEncoder(w).Encode(map[string]int64{"calls": m.calls.Load(), "invocations": m.invocations.Load()})
}

// counting returns the function that counts and hands the value to next.
func (m *meter) counting(next func(statefun.Context, []byte) error) statefun.StatefulFunctionPointer {
	return m.countingAs(func(value []byte) ([]byte, error) { return value, nil }, next)
}

// countingAs is counting for inputs that read makes a value of.
func (m *meter) countingAs(read func([]byte) ([]byte, error), next func(statefun.Context, []byte) error) statefun.StatefulFunctionPointer {
	return func(ctx statefun.Context, message statefun.Message) error {
		m.invocations.Add(1)
		var n int64
		ctx.Storage().Get(count, &n)
		n++
		ctx.Storage().Set(count, n)
		value, err := read(message.RawValue())
		if err != nil {
			return err
		}
		record.SetCount(value, n)
		return next(ctx, value)
	}
}

func toEgress(topic string) func(statefun.Context, []byte) error {
	return func(ctx statefun.Context, value []byte) error {
		ctx.SendEgress(statefun.KafkaEgressBuilder{Target: egress, Topic: topic, Key: ctx.Self().Id, Value: value})
		return nil
	}
}

func toHop(n int) func(statefun.Context, []byte) error {
	next := statefun.TypeNameFrom(hopName(n))
	return func(ctx statefun.Context, value []byte) error {
		ctx.Send(statefun.MessageBuilder{
			Target:    statefun.Address{FunctionType: next, Id: ctx.Self().Id},
			Value:     value,
			ValueType: recordType,
		})
		return nil
	}
}

func toCaller(ctx statefun.Context, value []byte) error {
	caller := ctx.Caller()
	if caller == nil {
		return errors.New("bench/web has no caller to answer")
	}
	ctx.Send(statefun.MessageBuilder{Target: *caller, Value: value, ValueType: recordType})
	return nil
}

func hopName(n int) string { return fmt.Sprintf("bench/hop%d", n) }

// sleepy waits as a function does that asks somebody else, without processor time.
func sleepy(sleep time.Duration, next func(statefun.Context, []byte) error) func(statefun.Context, []byte) error {
	return func(ctx statefun.Context, value []byte) error {
		time.Sleep(sleep)
		return next(ctx, value)
	}
}

// withServiceTime spends the service time of each input, and then passes the input on.
func withServiceTime(profile servicetime.Profile, next func(statefun.Context, []byte) error) func(statefun.Context, []byte) error {
	return func(ctx statefun.Context, value []byte) error {
		p, err := record.Parse(value)
		if err != nil {
			return fmt.Errorf("read the input: %w", err)
		}
		profile.Spend(p.Seq)
		return next(ctx, value)
	}
}

// fanning returns the function that sends a message to each of its fanOut successors of the type next. A value's
// number tells which of its level it is, so that the leaves have the numbers from 0 without a gap.
func (m *meter) fanning(next string, fanOut uint64) statefun.StatefulFunctionPointer {
	to := statefun.TypeNameFrom(next)
	return func(ctx statefun.Context, message statefun.Message) error {
		m.invocations.Add(1)
		p, err := record.Parse(message.RawValue())
		if err != nil {
			return fmt.Errorf("read the storm's message: %w", err)
		}
		for n := p.Seq * fanOut; n < (p.Seq+1)*fanOut; n++ {
			ctx.Send(statefun.MessageBuilder{
				Target:    statefun.Address{FunctionType: to, Id: record.ID(uint32(n))},
				Value:     record.New(n, p.Sent),
				ValueType: recordType,
			})
		}
		return nil
	}
}

// reminding returns the function that sets a timer for each record, and hands the timer to due.
func reminding(due statefun.StatefulFunctionPointer) statefun.StatefulFunctionPointer {
	return func(ctx statefun.Context, message statefun.Message) error {
		if ctx.Caller() != nil {
			return due(ctx, message)
		}
		value, err := record.Reminder(message.RawValue())
		if err == nil {
			ctx.SendAfter(record.ReminderDelay, statefun.MessageBuilder{Target: ctx.Self(), Value: value, ValueType: recordType})
		}
		return err
	}
}

// options are the command's flags but the address.
type options struct {
	topic  string // that the last of each chain writes to
	sleep  time.Duration
	fanOut uint64
	work   servicetime.Profile
}

// functions are all functions by name.
func functions(m *meter, o options) map[string]statefun.StatefulFunctionPointer {
	out := toEgress(o.topic)
	all := map[string]statefun.StatefulFunctionPointer{
		"bench/counter":  m.counting(out),
		"bench/order":    m.countingAs(record.OfOrder, out),
		"bench/sleeper":  m.counting(sleepy(o.sleep, out)),
		"bench/work":     m.counting(withServiceTime(o.work, out)),
		"bench/web":      m.counting(toCaller),
		"bench/reminder": reminding(m.counting(out)),
		"bench/storm0":   m.fanning("bench/storm1", o.fanOut),
		"bench/storm1":   m.fanning("bench/storm2", o.fanOut),
		"bench/storm2":   m.counting(out),
	}
	for n := range neighbours {
		all["bench/neighbour"+strconv.Itoa(n)] = m.counting(out)
	}
	for n := range lastHop {
		all[hopName(n)] = m.counting(toHop(n + 1))
	}
	all[hopName(lastHop)] = m.counting(out)
	return all
}

// build registers all functions.
func build(m *meter, o options) (http.Handler, error) {
	b := statefun.StatefulFunctionsBuilder()
	for name, f := range functions(m, o) {
		spec := statefun.StatefulFunctionSpec{FunctionType: statefun.TypeNameFrom(name), States: []statefun.ValueSpec{count}, Function: f}
		if err := b.WithSpec(spec); err != nil {
			return nil, fmt.Errorf("register %s: %w", name, err)
		}
	}
	handler := b.AsHandler()
	mux := http.NewServeMux()
	mux.Handle("/meter", m)
	functions := func(w http.ResponseWriter, r *http.Request) {
		m.calls.Add(1)
		handler.ServeHTTP(w, r)
	}
	mux.HandleFunc("/functions", functions)
	mux.HandleFunc("/functions/", functions) // endpoints with a path of their own
	return mux, nil
}

func main() {
	listen := flag.String("listen", "127.0.0.1:0", "address to serve on; the chosen one is the first line of the output")
	var o options
	flag.StringVar(&o.topic, "egress-topic", "bench-out", "topic that the functions write to")
	flag.DurationVar(&o.sleep, "sleep", 5*time.Millisecond, "how long bench/sleeper sleeps in each call")
	flag.Uint64Var(&o.fanOut, "fan-out", 1000, "messages that each call of the storm sends")
	flag.Func("work", "what bench/work does for each input: JSON of the package servicetime", func(text string) (err error) {
		o.work, err = servicetime.Parse(text)
		return err
	})
	trouble := flag.String("trouble", "", "serve bench/trouble instead, which is in this kind of trouble")
	flag.Parse()
	log.SetOutput(io.Discard) // The SDK logs every registration and every missing state.
	handler, err := build(&meter{}, o)
	if *trouble != "" {
		handler, err = newTrouble(*trouble, o.topic)
	}
	if err == nil {
		err = serve(*listen, handler)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serve(listen string, handler http.Handler) error {
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return fmt.Errorf("listen on %s: %w", listen, err)
	}
	fmt.Println(l.Addr())
	return http.Serve(l, handler)
}
