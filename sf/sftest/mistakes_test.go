package sftest_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
)

type Visit struct {
	At time.Time `json:"at"`
}

type Limits struct{ ByUser map[string][]int }

// A Clerk does with each order what its test says.
type Clerk struct {
	Do     func(*sf.Context, *Clerk) `state:"-"`
	Limits Limits                    `state:"-"`
	seen   map[string]bool           `state:"-"`

	Last   time.Time                 `state:"last"`
	Times  sf.Map[string, time.Time] `state:"times"`
	Visits sf.Map[string, *Visit]    `state:"visits"`
	Files  sf.Out[[]byte]            `topic:"files"`
	Later  sf.Timer[Other]           `timer:"later"`
	Charge sf.Request[Order]         `service:"bank" path:"charges" answer:"false"`
	Refund sf.Request[Order]         `service:"bank" path:"refunds" answer:"false"`
}

func (c *Clerk) Take(ctx *sf.Context, _ Order) error { c.Do(ctx, c); return nil }
func (c *Clerk) Wake(*sf.Context, Other) error       { return nil }

func clerkThat(do func(*sf.Context, *Clerk)) *sf.App {
	clerk := Clerk{Do: do, Limits: Limits{map[string][]int{"ada": {2, 1}}}, seen: map[string]bool{}}
	return sf.New("shop", sf.Service{Name: "bank", URL: "${BANK_URL}"}, sf.Func("clerk", clerk, sf.Web[Order]{Headers: []string{"X-Tenant"}}))
}

var tenant = sf.Header{Key: "X-Tenant", Value: []byte("a")}

func TestMistakesOfAHandlerFailTheTest(t *testing.T) {
	key := sf.RequestOptions{Key: "k"}
	for i, c := range []struct {
		says string
		do   func(*sf.Context, *Clerk)
	}{
		{"the setting Clerk.seen", func(_ *sf.Context, c *Clerk) { c.seen["ada"] = true }},
		{"the setting Clerk.Limits", func(_ *sf.Context, c *Clerk) { c.Limits.ByUser["ada"][0]++ }},
		{"overwritten Clerk.seen", func(_ *sf.Context, c *Clerk) { c.seen = map[string]bool{} }},
		{"time.Now()", func(_ *sf.Context, c *Clerk) { c.Last = time.Now() }},
		{"time.Now()", func(ctx *sf.Context, c *Clerk) { c.Times.Set(ctx, "a", time.Now()) }},
		{"time.Now()", func(ctx *sf.Context, c *Clerk) { c.Visits.Set(ctx, "a", &Visit{time.Now()}) }},
		{"time.Now()", func(ctx *sf.Context, c *Clerk) { c.Later.At(ctx, time.Now().Add(time.Hour), Other{}) }},
		{"list it in the Headers", func(ctx *sf.Context, _ *Clerk) { ctx.Header("X-User") }},
		{"the Key of another request", func(ctx *sf.Context, c *Clerk) {
			c.Charge.SendWith(ctx, Order{}, key)
			c.Refund.SendWith(ctx, Order{}, key)
		}},
		{"the Key of another request", func(ctx *sf.Context, c *Clerk) { c.Charge.SendWith(ctx, Order{int64(len(ctx.ID()))}, key) }},
		{"", func(ctx *sf.Context, c *Clerk) {
			if value, _ := ctx.Header("X-Tenant"); string(value) != "a" || c.Limits.ByUser["ada"][0] != 2 {
				t.Errorf("the header is %q, and the limits are %v", value, c.Limits)
			}
			c.Last = time.Now().UTC()
			c.Later.At(ctx, ctx.Time().Add(time.Hour), Other{})
			c.Charge.SendWith(ctx, Order{}, key)
			c.Refund.Send(ctx, Order{})
		}},
	} {
		got := strings.Join(failuresOf(clerkThat(c.do), func(k *sftest.Kit) {
			k.Post("clerk", "ada", Order{}, tenant)
			k.Post("clerk", "grace", Order{}, tenant)
		}), "\n")
		if !strings.Contains(got, c.says) || c.says == "" && got != "" {
			t.Errorf("case %d: the failures are %q, want %q", i, got, c.says)
		}
	}
}

func TestMistakesThatLoseWorkFailEachAttemptOfTheCall(t *testing.T) {
	key := sf.RequestOptions{Key: "k"}
	charge := func(ctx *sf.Context, c *Clerk) { c.Charge.SendWith(ctx, Order{}, key) }
	for i, c := range []struct {
		says          string
		first, second func(*sf.Context, *Clerk)
	}{
		{`The Key is "k"`, charge, func(ctx *sf.Context, c *Clerk) { c.Refund.SendWith(ctx, Order{}, key) }},
		{`The Key is "k"`, charge, func(ctx *sf.Context, c *Clerk) { charge(ctx, c); c.Charge.SendWith(ctx, Order{1}, key) }},
		{"", charge, charge},
		{"", charge, func(ctx *sf.Context, c *Clerk) {
			c.Refund.SendWith(ctx, Order{}, sf.RequestOptions{Key: "k", Method: "GET"})
		}},
		{"Write For at each use", func(ctx *sf.Context, c *Clerk) { c.Later.For("a").After(ctx, time.Hour, Other{}) },
			func(ctx *sf.Context, c *Clerk) { c.Later.Cancel(ctx) }},
		{"nil bytes", charge, func(ctx *sf.Context, c *Clerk) { c.Files.Publish(ctx, nil) }},
	} {
		k := sftest.New(t, clerkThat(func(ctx *sf.Context, clerk *Clerk) {
			if ctx.ID() == "first" {
				c.first(ctx, clerk)
			} else {
				c.second(ctx, clerk)
			}
		}))
		k.Post("clerk", "first", Order{})
		for _, id := range []string{"second", "third"} {
			if err := k.Try(func() { k.Post("clerk", id, Order{}) }); (err == nil) != (c.says == "") || !strings.Contains(fmt.Sprint(err), c.says) {
				t.Errorf("case %d: the error is %v, want %q", i, err, c.says)
			}
		}
	}
}

// A Treasurer finds out that an account is wrong only after it has asked for the charge.
type Treasurer struct {
	Charge sf.Request[Order] `service:"bank" answer:"false"`
}

func (t *Treasurer) Pay(ctx *sf.Context, order Order) error {
	t.Charge.SendWith(ctx, order, sf.RequestOptions{Key: "payment-1", Path: "accounts/" + ctx.ID()})
	if ctx.ID() == "typo" {
		return sf.Invalid("there is no such account")
	}
	return nil
}

func TestTheKeyOfARequestThatNeverLeftStaysFree(t *testing.T) {
	k := sftest.New(t, sf.New("shop", sf.Service{Name: "bank", URL: "${BANK_URL}"}, sf.Func("treasurer", Treasurer{}, sf.Web[Order]{})))
	k.Post("treasurer", "typo", Order{})
	k.Post("treasurer", "ada", Order{})
	if requests := k.Requests("bank"); len(requests) != 1 {
		t.Errorf("the bank has got %d requests, want that of the corrected message", len(requests))
	}
}

func TestAHeaderThatAWorkerWouldDropFailsTheTest(t *testing.T) {
	failures := failuresOf(clerkThat(nil), func(k *sftest.Kit) { k.Post("clerk", "ada", Order{}, sf.Header{Key: "X-User"}) })
	if len(failures) != 1 || !strings.Contains(failures[0], "X-User would not reach shop/clerk") {
		t.Errorf("the failures are %q", failures)
	}
}

type Basket struct {
	OrderID string   `json:"order_id"`
	Lines   []Order  `json:"lines"`
	Note    string   `json:"note,omitempty"`
	Tip     *float64 `json:"tip"`
}

type Takes[M any] struct{}

func (*Takes[M]) Take(*sf.Context, M) error { return nil }

func TestJSONFromOutsideNeedsItsFields(t *testing.T) {
	count := sf.Windows[Basket, int64]{Size: time.Hour, Add: func(*int64, Basket) error { return nil }}
	k := sftest.New(t, sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival},
		sf.Func("one", Takes[Basket]{}, sf.In[Basket]{Topic: "one"}, sf.Web[Basket]{}),
		sf.Func("many", Takes[[]sf.Record[Basket]]{}, sf.Batch[Basket]{Topic: "many"}),
		sf.Func("windows", Takes[sf.Window[int64]]{}, count, sf.In[Basket]{Topic: "windows"})))
	for text, says := range map[string]string{
		`{"orderId":"", "lines":null}`:              "",
		`{"order_id":"a", "lines":[], "note":null}`: "",
		`{"lines":[]}`:                                    "field order_id: it is missing",
		`{"order_id":null, "lines":[]}`:                   "field order_id: it is null",
		`{"order_id":"a", "lines":[{"cnets":5}]}`:         `field lines[0].cents: it is missing, and no field takes the key "cnets"`,
		`{"order_id":"a", "line":[], "tip":1, "note":""}`: "field lines: it is missing",
	} {
		for _, topic := range []string{"one", "many", "windows"} {
			k.Produce(topic, "ada", text)
			if letters := k.DeadLetters(); len(letters) != min(len(says), 1) || says != "" && !strings.Contains(letters[0].Reason, says) {
				t.Errorf("%s in %s: the dead letters are %v", text, topic, letters)
			}
		}
		if call := k.Post("one", "ada", json.RawMessage(text)); (call.Status == 400) != (says != "") {
			t.Errorf("%s: a web client gets %d %s", text, call.Status, call.Body)
		}
	}
}
