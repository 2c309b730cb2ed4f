package statefun_test

import (
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// A set of the ids that were seen in the last hour. With the prefetch, a batch asks once for all its ids.
func ExampleMapSpec() {
	const inbox statefun.TypeName = "example/inbox"
	seen := statefun.MapOf("seen", statefun.Bool, statefun.ExpireAfterWrite(time.Hour))
	idOf := func(_ *statefun.Context, m statefun.Message) ([]string, []statefun.Range) {
		id, _ := statefun.String.From(m)
		return []string{id}, nil
	}
	h := statefuntest.New(nil, statefun.Function{Type: inbox, States: []statefun.State{seen.WithPrefetch(idOf)},
		Invoke: statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, id string) error {
			_, duplicate, err := seen.Lookup(ctx, id)
			if err != nil || duplicate {
				return err
			}
			seen.Set(ctx, id, true)
			fmt.Println(ctx.Now().Format("15:04"), id)
			return nil
		}))})

	for _, id := range []string{"a", "b", "a", "a", "b"} {
		h.Send(inbox.At("Ada"), statefun.String.Of(id))
		h.Advance(20 * time.Minute)
	}
	// Output:
	// 00:00 a
	// 00:20 b
	// 01:00 a
	// 01:20 b
}

// Keys that are structs are sorted field by field, and the first field alone can be a bound.
func ExampleRange() {
	const customer statefun.TypeName = "example/customer"
	type due struct {
		At time.Time
		ID string
	}
	invoices := statefun.MapBy[due]("invoices", statefun.Int64)
	h := statefuntest.New(nil, statefun.Function{Type: customer, States: []statefun.State{invoices},
		Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
			overdue, err := invoices.Range(ctx, statefun.Range{Stop: ctx.Now(), Limit: 100})
			for _, e := range overdue {
				fmt.Println(e.Key.ID, e.Value)
			}
			return err
		}})

	ada := customer.At("Ada")
	statefuntest.SetEntry(h, ada, invoices, due{h.Now(), "jam"}, 300)
	statefuntest.SetEntry(h, ada, invoices, due{h.Now().Add(-time.Minute), "milk"}, 120)
	statefuntest.SetEntry(h, ada, invoices, due{h.Now().Add(-time.Hour), "tea"}, 450)
	h.Send(ada, statefun.String.Of("remind"))
	// Output:
	// tea 450
	// milk 120
}

// A list: each new entry gets the number after that of the last one.
func ExampleEntry() {
	const chat statefun.TypeName = "example/chat"
	lines := statefun.MapBy[int]("lines", statefun.String)
	h := statefuntest.New(nil, statefun.Function{Type: chat, States: []statefun.State{lines},
		Invoke: statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, line string) error {
			last, err := lines.Range(ctx, statefun.Range{Limit: 1, Reverse: true})
			if err != nil {
				return err
			}
			next := 0
			if len(last) > 0 {
				next = last[0].Key + 1
			}
			lines.Set(ctx, next, line)
			return nil
		}))})

	h.SendAll(chat.At("room"), statefun.String.Of("hello"), statefun.String.Of("bye"))
	fmt.Println(statefuntest.Entries(h, chat.At("room"), lines))
	// Output: [{0 hello} {1 bye}]
}
