// Command orders-avro is a remote function that adds up the orders of each customer. Its topics are in Avro, and it knows only JSON.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// An Order has the fields of order.avsc that the function needs.
type Order struct {
	Cents int64 `json:"cents"`
}

var (
	orderType = statefun.JSON[Order]("shop/Order") // the valueType of module.yaml
	spent     = statefun.Value[int64]("spent")
)

func add(ctx *statefun.Context, o Order) error {
	cents, err := spent.Get(ctx)
	if err != nil {
		return err
	}
	cents += o.Cents
	spent.Set(ctx, cents)
	// The worker writes this JSON with the schema of the subject totals-value, which has a default for the currency.
	ctx.Egress("shop/totals", statefun.KafkaRecord{Topic: "totals", Key: ctx.Self().ID, Value: fmt.Appendf(nil, `{"cents":%d}`, cents)})
	return nil
}

var customer = statefun.Function{Type: "shop/customer", States: []statefun.State{spent}, Invoke: statefun.ByType(statefun.On(orderType, add))}

func main() {
	addr := flag.String("addr", "127.0.0.1:8000", "address to listen on; port 0 picks a free one")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := statefun.Serve(ctx, *addr, customer); err != nil {
		log.Fatalln("orders-avro:", err)
	}
}
