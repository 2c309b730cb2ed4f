package sf_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
)

type (
	Placed    Item
	Cancelled struct{}
	Journal   struct{}
)

func (*Journal) Place(ctx *sf.Context, p Placed) error      { return show(ctx.ID(), "placed", p.Cents) }
func (*Journal) Cancel(ctx *sf.Context, _ Cancelled) error  { return show(ctx.ID(), "cancelled") }
func (*Journal) Drop(ctx *sf.Context, _ sf.Tombstone) error { return show(ctx.ID(), "deleted") }

func show(values ...any) error {
	_, err := fmt.Println(values...)
	return err
}

// Shows is a function that prints its messages.
type Shows[M any] struct{}

func (*Shows[M]) Show(ctx *sf.Context, m M) error { return show(ctx.ID(), m) }

// A topic has several types, and its keys are JSON.
func ExampleIn_types() {
	k := sftest.New(nil, sf.New("shop", sf.Func("journal", Journal{},
		sf.In[Placed]{Topic: "orders", IDKeyField: "id", TypeField: "type", TypeValues: []string{"placed"}},
		sf.In[Cancelled]{Topic: "orders", TypeValues: []string{"cancelled", "expired"}},
		sf.In[sf.Tombstone]{Topic: "orders"},
	)))
	for _, value := range []any{`{"type":"placed","article":"tea","cents":5}`, `{"type":"rated"}`, `{"type":"expired"}`, nil, `{"type":"placed","cents":"many"}`} {
		k.Produce("orders", `{"id":7}`, value)
	}
	letters := k.DeadLetters()
	fmt.Println(strings.Contains(letters[0].Reason, "rated"), strings.Contains(letters[1].Reason, "field cents"))
	// Output:
	// 7 placed 5
	// 7 cancelled
	// 7 deleted
	// true true
}

// A function reads the rows that Debezium writes with ExtractNewRecordState.
func ExampleIn_debezium() {
	k := sftest.New(nil, sf.New("shop", sf.Func("customer", Shows[*Customer]{}, sf.In[*Customer]{Topic: "db.customers", ValueFormat: sf.FormatDebezium})))
	k.Produce("db.customers", `{"id":7}`, Customer{Name: "Ada"})
	k.Produce("db.customers", `{"id":7}`, nil)
	// Output:
	// 7 &{Ada}
	// 7 <nil>
}

// Keys and values have schemas in a registry.
func ExampleOptions_registry() {
	k := sftest.New(nil, sf.New("events", sf.Options{BacklogOrder: sf.ByTime, Registry: "${REGISTRY_URL}", RegistryKeys: true},
		sf.Func("unique", Unique{}, sf.In[*Event]{Topic: "events", IDField: "name"})))
	k.Produce("events", "", &Event{Name: "signup"})
	fmt.Println(sftest.Published[*Event](k, "unique-events")[0].GetName())
	// Output: signup
}

type Hook struct{}

func (*Hook) Receive(ctx *sf.Context, r sf.WebRequest) (sf.Answer, error) {
	signature, _ := ctx.Header("X-Signature")
	return sf.Answer{Status: 201, Text: fmt.Sprintf("%s %s", signature, r.Query)}, nil
}

// A webhook gets whole requests, with the headers and parameters that it lists.
func ExampleWeb_webhook() {
	web := sf.Web[sf.WebRequest]{Headers: []string{"X-Signature"}, Query: []string{"team"}, Anonymous: true}
	k := sftest.New(nil, sf.New("shop", sf.Func("hook", Hook{}, web)))
	call := k.Post("hook", "github", sf.WebRequest{Query: "team=a"}, sf.Header{Key: "X-Signature", Value: []byte("s")})
	fmt.Println(sftest.ReplyOf[string](call))
	// Output: s team=a 201
}

// A handler without a reply answers with status 204, and a body that cannot be read gets 400.
func ExampleWeb() {
	k := sftest.New(nil, sf.New("shop", sf.Func("item", Shows[Item]{}, sf.Web[Item]{})))
	fmt.Println(k.Post("item", "i-1", Item{"tea", 5}).Status)
	fmt.Println(k.Post("item", "i-1", json.RawMessage(`{"cents":1.5}`)).Status)
	// Output:
	// i-1 {tea 5}
	// 204
	// 400
}

// After an outage, a schedule sends only its last tick, which counts the missed ones.
func ExampleCron() {
	k := sftest.New(nil, sf.New("shop", sf.Func("nightly", Shows[sf.Tick]{}, sf.Cron{Times: "30 2 * * *", Missed: sf.MissedLast})))
	k.Advance(24 * time.Hour)
	k.Outage(func() { k.Advance(72 * time.Hour) })
	// Output:
	// nightly {shop/nightly 2000-01-01 02:30:00 +0000 UTC 0}
	// nightly {shop/nightly 2000-01-04 02:30:00 +0000 UTC 2}
}

type Reminders struct {
	Due    sf.Timer[Item]                    `timer:"due"`
	Letter sf.TimerTo[Shows[string], string] `timer:"letter"`
}

func (r *Reminders) Lend(ctx *sf.Context, article string) error {
	r.Due.For(article).After(ctx, time.Hour, Item{Article: article})
	r.Letter.After(ctx, "post", 2*time.Hour, "remind of "+article)
	return nil
}

func (r *Reminders) Expire(ctx *sf.Context, i Item) error { return show(ctx.Time().Hour(), i.Article) }

// A timer replaces its waiting message, unless For gives each key its own.
func ExampleTimer_For() {
	k := sftest.New(nil, sf.New("library", sf.Options{BacklogOrder: sf.ByArrival}, sf.Func("reminders", Reminders{}, sf.In[string]{Topic: "loans"}), sf.Func("mail", Shows[string]{})))
	k.Produce("loans", "ada", "atlas")
	k.Produce("loans", "ada", "novel")
	k.Advance(3 * time.Hour)
	// Output:
	// 1 atlas
	// 1 novel
	// post remind of novel
}

type Lookup struct {
	Fetch sf.Request[string]         `service:"crm" method:"GET"`
	Greet sf.To[sf.Remote, Customer] `function:"mail/letter"`
}

func (l *Lookup) Ask(ctx *sf.Context, customer string) error {
	l.Fetch.SendWith(ctx, customer, sf.RequestOptions{Path: "customers/" + url.PathEscape(customer)})
	return nil
}

func (l *Lookup) Found(ctx *sf.Context, r sf.Response[string]) error {
	if !r.OK() {
		ctx.Logger().Warn("the customer was not found", "status", r.Status)
		return nil
	}
	var c Customer
	if err := r.Decode(&c); err != nil {
		return err
	}
	l.Greet.Send(ctx, r.Request, c)
	return nil
}

// A function asks a service, and sends the answer to a function of another program.
func ExampleRequest_SendWith() {
	k := sftest.New(nil, sf.New("shop", sf.Service{Name: "crm", URL: "${CRM_URL}", PerSecond: 20}, sf.Func("lookup", Lookup{}, sf.In[string]{Topic: "signups"})))
	k.Produce("signups", "s-1", "c/1")
	request := k.Requests("crm")[0]
	request.Respond(200, Customer{Name: "Ada"})
	fmt.Println(request.Method, request.Path, sftest.Sent[Customer](k, "mail/letter"))
	// Output: GET customers/c%2F1 [{shop/lookup/s-1 mail/letter/c/1 {Ada}}]
}

// With a prefetch, one request brings the entries for all messages of a call.
func ExamplePrefetch() {
	k := sftest.New(nil, sf.New("shop", sf.Func("stock", Stock{}, sf.In[Restock]{Topic: "deliveries"}, sf.From[Reserve]{},
		sf.Prefetch("left", func(_ *sf.Context, m Restock) ([]string, []sf.Range) { return []string{m.Article}, nil }))))
	k.Produce("deliveries", "main", Restock{"tea", 3})
	sftest.Visit(k, "main", func(ctx *sf.Context, s *Stock) error {
		left, err := s.Left.GetMany(ctx, "tea", "rice")
		if err != nil {
			return err
		}
		return show(left)
	})
	// Output: map[tea:3]
}

// A batch has many records of one partition.
func ExampleBatch() {
	count := sf.Middleware(func(ctx *sf.Context, message any, next func(*sf.Context) error) error {
		fmt.Println(len(message.([]sf.Record[Item])), "records")
		return next(ctx)
	})
	k := sftest.New(nil, sf.New("shop", count, sf.Func("store", Takes[[]sf.Record[Item]]{}, sf.Batch[Item]{Topic: "orders", Size: 500})))
	k.ProduceRecords("orders", sftest.Record{Value: Item{"tea", 5}}, sftest.Record{Value: Item{"rice", 3}})
	// Output: 2 records
}

type Translator struct {
	Translate func(context.Context, string) (string, error) `dependency:"api"`
}

func (t *Translator) Handle(ctx *sf.Context, text string) error {
	translated, err := t.Translate(ctx, text)
	if err != nil {
		return sf.Busy(time.Second, err)
	}
	return show(translated)
}

// A middleware gives each handler a deadline, and a mock replaces a dependency.
func ExampleMiddleware() {
	limit := sf.Middleware(func(ctx *sf.Context, _ any, next func(*sf.Context) error) error {
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		fmt.Println(ctx.HandlerName())
		return next(ctx.WithContext(limited))
	})
	api := sf.Dependency("api", func(context.Context) (func(context.Context, string) (string, error), error) { return nil, nil })
	app := sf.New("texts", limit, api, sf.Func("translator", Translator{}, sf.In[string]{Topic: "texts"}))

	k := sftest.New(nil, app, sftest.Mock("api", func(ctx context.Context, text string) (string, error) {
		_, hasDeadline := ctx.Deadline()
		return fmt.Sprint(strings.ToUpper(text), " ", hasDeadline), nil
	}))
	k.Produce("texts", "t-1", "tea")
	// Output:
	// Translator.Handle
	// TEA true
}
