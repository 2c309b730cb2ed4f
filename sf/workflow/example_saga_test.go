package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type Place struct {
	Article string `json:"article"`
	Cents   int64  `json:"cents"`
}

type Payment struct {
	Order string `json:"order"`
	Cents int64  `json:"cents"`
}

type Shipped struct {
	Parcel string `json:"parcel"`
}

var (
	errSoldOut  = workflow.NewError("SoldOut", "the article is sold out")
	errDeclined = workflow.NewError("Declined", "the card is declined")
)

// An Order reserves an article, charges a card, and waits for the parcel. If any of that fails, all is undone.
type Order struct {
	Reserve workflow.Call[Stock, Reserve, bool]
	Release workflow.To[Stock, Release]
	Charge  workflow.Step[Payment, string] `step:"charge,attempts=5,timeout=30s"`
	Refund  workflow.Action[Payment]       `step:"refund,attempts=20"`
	Shipped workflow.Signal[Shipped]
}

func (o *Order) Run(ctx *workflow.Context, p Place) (string, error) {
	ctx.Undo(o.Reserve, func(ctx *workflow.Context) error { return o.Release.Send(ctx, p.Article, Release{ctx.ID()}) })
	reserved, err := o.Reserve.Run(ctx, p.Article, Reserve{ctx.ID()})
	if err != nil {
		return "", err
	} else if !reserved {
		return "", errSoldOut
	}

	payment := Payment{ctx.ID(), p.Cents}
	ctx.Undo(o.Charge, func(ctx *workflow.Context) error { return o.Refund.Run(ctx, payment) })
	receipt, err := o.Charge.Run(ctx, payment)
	if err != nil {
		return "", fmt.Errorf("charge the card: %w", err)
	}

	inTime, stop := ctx.WithTimeout(72 * time.Hour)
	defer stop()
	shipped, err := o.Shipped.Receive(inTime)
	if err != nil {
		return "", err
	}
	return receipt + ", parcel " + shipped.Parcel, nil
}

type Reserve struct {
	Order string `json:"order"`
}

type Release Reserve

// A Stock has one piece of its article.
type Stock struct {
	Holder string `state:"holder"`
}

func (s *Stock) Reserve(_ *sf.Context, m Reserve) (bool, error) {
	if s.Holder == "" {
		s.Holder = m.Order
	}
	return s.Holder == m.Order, nil
}

func (s *Stock) Release(_ *sf.Context, m Release) error {
	if s.Holder == m.Order {
		s.Holder = ""
	}
	return nil
}

// charge would send workflow.Key(ctx) to the bank as the idempotency key.
func charge(_ context.Context, p Payment) (string, error) {
	if p.Cents > 10_000 {
		return "", errDeclined
	}
	return "receipt for " + p.Order, nil
}

func refund(_ context.Context, p Payment) error {
	fmt.Println("refund for", p.Order)
	return nil
}

var shop = sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival},
	workflow.Func("order", Order{Charge: workflow.Do(charge), Refund: workflow.Act(refund)}, sf.Web[Place]{}, sf.In[Shipped]{Topic: "parcels"}),
	sf.Func("stock", Stock{}),
)

func Example_saga() {
	k := sftest.New(nil, shop)
	k.Post("order", "o-1", Place{"tea", 50_000})
	_, err := sftest.Result[string](k, "order", "o-1")
	fmt.Println(err, errors.Is(err, errDeclined))

	client := k.Post("order", "o-2", Place{"tea", 500})
	fmt.Println(client.Status, k.Status("order", "o-2").Waits)
	k.Produce("parcels", "o-2", Shipped{"p-7"})
	fmt.Println(sftest.ReplyOf[string](client))
	// Output:
	// refund for o-1
	// charge the card: the card is declined true
	// 202 [timeout receive Shipped]
	// receipt for o-2, parcel p-7 200
}
