package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

type order struct {
	Seq      uint64 `json:"seq"`
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

var (
	orders = statefun.JSON[order]("bench/record")
	cents  = statefun.Value[int64]("cents")
)

// shapeFunctions are the Go forms of ../python/shapes.py.
func (m *meter) shapeFunctions(out func(*statefun.Context, []byte)) []statefun.Function {
	const customer statefun.TypeName = "bench/customer"
	add := func(ctx *statefun.Context, message statefun.Message) error {
		m.invocations.Add(1)
		o, orderErr := orders.From(message)
		n, countErr := count.Get(ctx)
		sum, centsErr := cents.Get(ctx)
		if err := errors.Join(orderErr, countErr, centsErr); err != nil {
			return err
		}
		count.Set(ctx, n+1)
		cents.Set(ctx, sum+o.Cents)
		out(ctx, fmt.Appendf(nil, `{"seq":%d,"count":%d,"cents":%d}`, o.Seq, n+1, sum+o.Cents))
		return nil
	}
	route := func(ctx *statefun.Context, message statefun.Message) error {
		m.invocations.Add(1)
		o, err := orders.From(message)
		if err == nil {
			ctx.Send(customer.At(o.Customer), orders.Of(o))
		}
		return err
	}
	deadline := func(ctx *statefun.Context, message statefun.Message) error {
		if statefun.String.Is(message) {
			return nil
		}
		ctx.SendAfter(3*time.Hour, ctx.Self(), statefun.String.Of("late"))
		return add(ctx, message)
	}
	states := []statefun.State{count, cents}
	return []statefun.Function{
		{Type: customer, States: states, Invoke: add},
		{Type: "bench/route", Invoke: route},
		{Type: "bench/deadline", States: states, Invoke: deadline},
	}
}
