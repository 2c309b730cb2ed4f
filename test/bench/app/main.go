// Command app has the benchmark's programs in package sf, written as the manual recommends.
//
// It has all commands of a worker. BENCH_TARGET chooses the function, which reads the topic BENCH_IN
// and writes to BENCH_OUT. BENCH_PROFILE may name a file for a CPU profile.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/headroom"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/worker"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

const input = "${BENCH_IN}"

// A Counter counts the records of its id.
type Counter struct {
	Count int64          `state:"count"`
	Out   sf.Out[[]byte] `topic:"${BENCH_OUT}"`
}

// Add writes the count into the record, and passes that on.
func (c *Counter) Add(ctx *sf.Context, value []byte) error { //nolint:unparam // A handler must have this result.
	c.Count++
	record.SetCount(value, c.Count)
	c.Out.Publish(ctx, value)
	return nil
}

// An Order is the input of a Customer.
type Order struct {
	Seq     int64  `json:"seq"`
	ID      string `json:"id"`
	Cents   int64  `json:"cents"`
	Article string `json:"article"`
	Country string `json:"country"`
}

// An Account is the state of a Customer.
type Account struct {
	Count     int64  `json:"count"`
	Cents     int64  `json:"cents"`
	LastOrder string `json:"lastOrder"`
	Country   string `json:"country"`
}

// A Total is the output of a Customer.
type Total struct {
	Seq   int64 `json:"seq"`
	Count int64 `json:"count"`
	Cents int64 `json:"cents"`
}

// A Customer adds up its orders. peers/streams/CountStreams.java has the same program.
type Customer struct {
	Account Account       `state:"account"`
	Out     sf.Out[Total] `topic:"${BENCH_OUT}"`
}

// Add publishes the total with this order.
func (c *Customer) Add(ctx *sf.Context, o Order) error { //nolint:unparam // A handler must have this result.
	c.Account = Account{Count: c.Account.Count + 1, Cents: c.Account.Cents + o.Cents, LastOrder: o.ID, Country: o.Country}
	c.Out.Publish(ctx, Total{Seq: o.Seq, Count: c.Account.Count, Cents: c.Account.Cents})
	return nil
}

var functions = map[string]sf.Part{
	"bench/counter":  sf.Func("counter", Counter{}, sf.In[[]byte]{Topic: input}),
	"bench/customer": sf.Func("customer", Customer{}, sf.In[Order]{Topic: input}),
	"bench/chain":    workflow.Func("chain", Chain{Link: workflow.Do(link)}, sf.In[Start]{Topic: input}),
	"bench/sleeper":  workflow.Func("sleeper", Chain{Link: workflow.Do(link), Sleep: 24 * time.Hour}, sf.In[Start]{Topic: input}),
}

func main() {
	target := os.Getenv("BENCH_TARGET")
	if functions[target] == nil {
		fmt.Fprintf(os.Stderr, "BENCH_TARGET is %q, which is no function of this program\n", target)
		os.Exit(2)
	}
	parts := []sf.Part{functions[target]}
	if target == "bench/chain" || target == "bench/sleeper" { // Only workflows need an order.
		parts = append(parts, sf.Options{BacklogOrder: sf.ByArrival})
	}
	app := sf.New("bench", parts...)
	if name := os.Getenv("BENCH_PROFILE"); name != "" {
		os.Exit(profiled(app, name))
	}
	worker.Main(app)
}

// profiled stands in for worker.Main, which would end the process before the profile is written.
func profiled(app *sf.App, name string) (code int) {
	file, err := os.Create(name)
	if err == nil {
		err = pprof.StartCPUProfile(file)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "make a profile:", err)
		return 1
	}
	defer pprof.StopCPUProfile()
	headroom.Manage()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	return worker.Run(ctx, app, os.Args[1:]...)
}
