package sf_test

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
)

type Ledger struct {
	Totals sf.Map[string, *Total] `state:"totals"`
}

func (l *Ledger) Book(ctx *sf.Context, item Item) error {
	total, err := l.Totals.Get(ctx, item.Article)
	if err != nil {
		return err
	}
	if total == nil {
		total = &Total{}
		l.Totals.Set(ctx, item.Article, total)
	}
	total.Cents += item.Cents // As in a Go map, this needs no further Set.
	return nil
}

// A map keeps a total for each article, and a range reads them in the order of their keys.
func ExampleMap() {
	k := sftest.New(nil, sf.New("shop", sf.Func("ledger", Ledger{}, sf.In[Item]{Topic: "orders"})))
	for _, item := range []Item{{"tea", 5}, {"rice", 3}, {"tea", 4}, {"bread", 2}} {
		k.Produce("orders", "main", item)
	}
	sftest.Visit(k, "main", func(ctx *sf.Context, l *Ledger) error {
		entries, err := l.Totals.Range(ctx, sf.Range{Start: "c", Limit: 10})
		for _, e := range entries {
			fmt.Println(e.Key, e.Value.Cents)
		}
		return err
	})
	// Output:
	// rice 3
	// tea 9
}

type History struct {
	Items sf.Lazy[*[]Item] `state:"items"`
}

func (h *History) Add(ctx *sf.Context, item Item) error {
	items, err := h.Items.Get(ctx)
	if err != nil {
		return err
	}
	if items == nil {
		items = new([]Item)
		h.Items.Set(ctx, items)
	}
	*items = append(*items, item)
	return show(*items)
}

// A large state is decoded only by the handlers that need it.
func ExampleLazy() {
	k := sftest.New(nil, sf.New("shop", sf.Func("history", History{}, sf.In[Item]{Topic: "orders"})))
	k.Produce("orders", "ada", Item{"tea", 5})
	k.Produce("orders", "ada", Item{"rice", 3})
	// Output:
	// [{tea 5}]
	// [{tea 5} {rice 3}]
}

type Approval struct {
	Waiting []sf.Reply[bool] `state:"waiting"`
}

func (a *Approval) Ask(_ *sf.Context, _ Item, caller sf.Reply[bool]) error {
	a.Waiting = append(a.Waiting, caller)
	return nil
}

func (a *Approval) Decide(ctx *sf.Context, isApproved bool) error {
	for _, caller := range a.Waiting {
		caller.Send(ctx, isApproved)
	}
	ctx.Forget()
	return nil
}

// A web client waits until a record brings the decision.
func ExampleReply() {
	k := sftest.New(nil, sf.New("shop", sf.Func("approval", Approval{}, sf.Web[Item]{}, sf.In[bool]{Topic: "decisions"})))
	call := k.Post("approval", "o-1", Item{"tea", 500})
	fmt.Println(call.Status)
	k.Produce("decisions", "o-1", true)
	fmt.Println(sftest.ReplyOf[bool](call))
	// Output:
	// 202
	// true 200
}

type Buyer struct {
	Approve sf.Ask[Approval, Item, bool]
	Late    sf.Timer[TooLate] `timer:"late"`
}

func (b *Buyer) Buy(ctx *sf.Context, item Item) error {
	b.Approve.Send(ctx, ctx.ID(), item)
	b.Late.After(ctx, time.Hour, TooLate{})
	return nil
}

func (b *Buyer) Decided(ctx *sf.Context, isApproved bool) error {
	b.Late.Cancel(ctx)
	return show(ctx.ID(), isApproved)
}

func (b *Buyer) GiveUp(ctx *sf.Context, _ TooLate) error { return show(ctx.ID(), "too late") }

// A function asks another one, and waits an hour for the reply, also if that function is down.
func ExampleAsk() {
	k := sftest.New(nil, sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival},
		sf.Func("buyer", Buyer{}, sf.In[Item]{Topic: "orders"}, sf.TimesOut[Approval]{}),
		sf.Func("approval", Approval{}, sf.In[bool]{Topic: "decisions"})))
	k.Produce("orders", "o-1", Item{"tea", 5})
	k.Produce("orders", "o-2", Item{"rice", 3})
	k.Produce("decisions", "o-1", true)
	k.Advance(2 * time.Hour)
	// Output:
	// o-1 true
	// o-2 too late
}

// Windows add up the orders of each minute.
func ExampleWindows() {
	k := sftest.New(nil, sf.New("shop", sf.Options{BacklogOrder: sf.ByTime},
		sf.Func("sales", Sales{}, sf.In[Item]{Topic: "orders"}, sf.Windows[Item, Total]{Size: time.Minute, Add: (*Total).Add})))
	for range 3 {
		k.Produce("orders", "tea", Item{"tea", 5})
		k.Advance(45 * time.Second)
	}
	for _, w := range sftest.Published[sf.Window[Total]](k, "revenue") {
		fmt.Println(w.Start.UTC().Format(time.TimeOnly), w.Value.Cents)
	}
	// Output:
	// 00:00:00 10
	// 00:01:00 5
}

// A program serves its functions in its own HTTP server.
func ExampleApp_Handler() {
	app := sf.New("example", sf.Func("greeter", Greeter{}, sf.In[string]{Topic: "names"}))
	functions, closeAll, err := app.Handler(context.Background())
	if err != nil {
		fmt.Println(err)
		return
	}
	http.NewServeMux().Handle("/functions/", functions)
	fmt.Println(closeAll()) // A real program calls this after its server has stopped.
	// Output: <nil>
}
