// Command order-go is a saga. An order reserves an article, and then charges a card. If that fails
// or takes too long, both are undone. README.md has the commands.
package main

import (
	"net/http"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/worker"
)

// An Item is what a customer orders.
type Item struct {
	Article string `json:"article"`
	Cents   int64  `json:"cents"`
}

// Reserve asks the stock for one piece. It has a type of its own, because the type chooses the handler.
type Reserve Item

// Restock adds pieces to the stock.
type Restock struct {
	Article string `json:"article"`
	Pieces  int64  `json:"pieces"`
}

// A Result says how far an order is.
type Result struct {
	Step string `json:"step"`
}

// A Refund asks the bank to undo the charge of an order, if there was one.
type Refund struct {
	Order string `json:"order"`
}

// TooLate is the message of an order's timer.
type TooLate struct{}

// Order has one address for each order. Its step goes from reserving over charging to paid, or
// ends as sold out or failed.
type Order struct {
	Step   string           `state:"step,read"`
	Item   Item             `state:"item"`
	Client sf.Reply[Result] `state:"client"`
	Limit  time.Duration    `state:"-"`

	Reserve sf.Ask[Stock, Reserve, bool]
	Release sf.To[Stock, Restock]
	Sold    sf.To[Sales, Item]
	Late    sf.Timer[TooLate]  `timer:"late"`
	Charge  sf.Request[Item]   `service:"bank" path:"charges"`
	Refund  sf.Request[Refund] `service:"bank" path:"refunds" answer:"false"`
	Results sf.Out[Result]     `topic:"results"`
}

// Place begins an order, which comes from a topic or a web client. The client waits for its end.
func (o *Order) Place(ctx *sf.Context, item Item, client sf.Reply[Result]) error {
	switch {
	case item.Cents <= 0:
		return sf.Invalid("cents must be above 0")
	case o.Step != "": // The order was sent twice.
		client.Send(ctx, Result{o.Step})
	default:
		o.Step, o.Item, o.Client = "reserving", item, client
		o.Reserve.Send(ctx, "main", Reserve(item))
		o.Late.After(ctx, o.Limit, TooLate{})
	}
	return nil
}

// Reserved gets the reply of the stock.
func (o *Order) Reserved(ctx *sf.Context, ok bool) error {
	switch {
	case o.Step == "reserving" && ok:
		o.Step = "charging"
		o.Charge.SendWith(ctx, o.Item, sf.RequestOptions{Key: ctx.ID()})
	case o.Step == "reserving":
		o.finish(ctx, "sold out")
	case ok: // The stock has answered too late.
		o.Release.Send(ctx, "main", Restock{o.Item.Article, 1})
	}
	return nil
}

// Charged gets the answer of the bank, or learns that there was none.
func (o *Order) Charged(ctx *sf.Context, r sf.Response[Item]) error {
	if o.Step != "charging" || r.Status != http.StatusCreated {
		return o.GiveUp(ctx, TooLate{})
	}
	o.Sold.Send(ctx, o.Item.Article, o.Item)
	o.finish(ctx, "paid")
	return nil
}

// GiveUp undoes an order that has not ended. The bank may have charged the card without an answer,
// so it gets a refund. That follows the charge, because an address makes one request at a time.
func (o *Order) GiveUp(ctx *sf.Context, _ TooLate) error {
	if o.Step == "charging" {
		o.Refund.SendWith(ctx, Refund{ctx.ID()}, sf.RequestOptions{Key: ctx.ID() + "-refund"})
		o.Release.Send(ctx, "main", Restock{o.Item.Article, 1})
	}
	if o.Step == "charging" || o.Step == "reserving" {
		o.finish(ctx, "failed")
	}
	return nil
}

func (o *Order) finish(ctx *sf.Context, step string) {
	o.Step = step
	o.Late.Cancel(ctx)
	o.Results.Publish(ctx, Result{step})
	o.Client.Send(ctx, Result{step})
}

// Stock has one address for each warehouse. This shop has only the warehouse main.
type Stock struct {
	Left sf.Map[string, int64] `state:"left"`
}

// Reserve takes one piece, and replies whether there was one.
func (s *Stock) Reserve(ctx *sf.Context, m Reserve) (bool, error) {
	left, err := s.Left.Get(ctx, m.Article)
	s.Left.Set(ctx, m.Article, max(left-1, 0))
	return left > 0, err
}

// Restock adds a delivery, or the piece of an order that has failed.
func (s *Stock) Restock(ctx *sf.Context, m Restock) error {
	left, err := s.Left.Get(ctx, m.Article)
	s.Left.Set(ctx, m.Article, left+m.Pieces)
	return err
}

// Sales has one address for each article.
type Sales struct {
	Revenue sf.Out[sf.Window[Total]] `topic:"revenue"`
}

// A Total is the revenue of one window.
type Total struct {
	Cents int64 `json:"cents"`
}

// Add counts an item that was paid.
func (t *Total) Add(item Item) error { t.Cents += item.Cents; return nil }

// Report gets each window at its end.
func (s *Sales) Report(ctx *sf.Context, w sf.Window[Total]) error {
	s.Revenue.Publish(ctx, w)
	return nil
}

// With TimesOut, an order gives up also while the stock fails. By arrival, a failing order stops no
// other order's records.
var shop = sf.New("shop",
	sf.Func("order", Order{Limit: 5 * time.Second}, sf.Web[Item]{}, sf.In[Item]{Topic: "orders"}, sf.TimesOut[Stock]{}),
	sf.Func("stock", Stock{}, sf.In[Restock]{Topic: "deliveries"}),
	sf.Func("sales", Sales{}, sf.Windows[Item, Total]{Size: 10 * time.Second, Add: (*Total).Add}),
	sf.Options{BacklogOrder: sf.ByArrival},
	sf.Service{Name: "bank", URL: "${BANK_URL}"},
)

func main() { worker.Main(shop) }
