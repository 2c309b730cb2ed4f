package statefun_test

import (
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

func ExampleRequest() {
	charge := func(ctx *statefun.Context, payment string) error {
		ctx.Egress("shop/bank", statefun.RequestType.Of(statefun.Request{Path: "charges", JSON: map[string]int{"cents": 450}, Key: payment, Tag: payment}))
		return nil
	}
	customer := statefun.Function{Type: "shop/customer", Invoke: statefun.ByType(statefun.On(statefun.String, charge))}
	h := statefuntest.New(nil, customer)
	h.Send(customer.Type.At("ada"), statefun.String.Of("p1"))
	fmt.Printf("%s\n", h.Egress("shop/bank")[0].Bytes())
	// Output: {"path":"charges","json":{"cents":450},"key":"p1","tag":"p1"}
}

func ExampleAnswer() {
	settle := func(_ *statefun.Context, a statefun.Answer) error {
		fmt.Printf("the bank has answered %d for %s\n", a.Status, a.Tag)
		return nil
	}
	customer := statefun.Function{Type: "shop/customer", Invoke: statefun.ByType(statefun.On(statefun.AnswerType, settle))}
	statefuntest.New(nil, customer).Send(customer.Type.At("ada"), statefun.AnswerType.Of(statefun.Answer{Status: 201, Tag: []byte(`"p1"`)}))
	// Output: the bank has answered 201 for "p1"
}

// A deadline counts from the time of the order, however late the order is processed.
func ExampleContext_MessageTime() {
	handle := func(ctx *statefun.Context, event string) error {
		at, _ := ctx.MessageTime()
		switch event {
		case "placed":
			ctx.SendAtWithToken(at.Add(time.Hour), ctx.Self(), statefun.String.Of("deadline"), "deadline")
		case "paid":
			ctx.Cancel("deadline")
		case "deadline":
			fmt.Println("unpaid at", at.Format(time.TimeOnly))
		}
		return nil
	}
	order := statefun.Function{Type: "shop/order", Invoke: statefun.ByType(statefun.On(statefun.String, handle))}
	h := statefuntest.New(nil, order)
	written := h.Now()
	h.Advance(40 * time.Minute)
	h.Send(order.Type.At("1"), statefuntest.Forwarded(statefun.String.Of("placed"), statefun.Origin{Topic: "orders", Timestamp: written}))
	h.Advance(20 * time.Minute)
	// Output: unpaid at 01:00:00
}
