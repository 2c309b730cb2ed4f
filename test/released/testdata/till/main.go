// Command till serves the Go function of calls_test.go. It must build with each release since 0.5.0.
package main

import (
	"context"
	"log"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Sale comes from shop.py.
type Sale struct {
	Cents int64 `json:"cents"`
}

var (
	sale  = statefun.JSON[Sale]("shop/Sale")
	total = statefun.Value[int64]("total")
)

func sell(ctx *statefun.Context, s Sale) error {
	sum, err := total.Get(ctx)
	if err != nil {
		return err
	}
	sum += s.Cents
	total.Set(ctx, sum)
	ctx.Cancel("close")
	ctx.SendAfterWithToken(time.Hour, ctx.Self(), sale.Of(Sale{-sum}), "close")
	ctx.Reply(sale.Of(Sale{sum}))
	return nil
}

func main() {
	till := statefun.Function{Type: "go/till", States: []statefun.State{total}, Invoke: statefun.ByType(statefun.On(sale, sell))}
	log.Fatalln(statefun.Serve(context.Background(), "127.0.0.1:0", till))
}
