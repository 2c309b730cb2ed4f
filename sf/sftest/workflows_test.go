package sftest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// A Bill does what its test says.
type Bill[S any] struct {
	Do    func(*Bill[S], *workflow.Context, S) error `state:"-"`
	Total int64                                      `state:"-"`

	Paid  workflow.Signal[string]
	Book  workflow.Action[S] `step:"book,attempts=1"`
	Child workflow.Child[Sleeper, bool, workflow.Done]
}

func (b *Bill[S]) Run(ctx *workflow.Context, start S) error { return b.Do(b, ctx, start) }

type Sleeper struct{}

func (*Sleeper) Run(ctx *workflow.Context, _ bool) error { return ctx.Sleep(time.Hour) }

// A Front starts the bill of its id.
type Front[S any] struct{ Bill sf.To[Bill[S], S] }

func (f *Front[S]) Take(ctx *sf.Context, start S) error {
	f.Bill.Send(ctx, ctx.ID(), start)
	return nil
}

func billsOf[S any](book func(*Bill[S]), do func(*Bill[S], *workflow.Context, S) error, inputs ...sf.Input) *sf.App {
	bill := Bill[S]{Do: do, Book: workflow.ActWith(func(b *Bill[S], _ context.Context, _ S) error { book(b); return nil })}
	return sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival},
		workflow.Func("bill", bill, append(inputs, workflow.Web(), sf.In[string]{Topic: "payments"})...),
		workflow.Func("sleeper", Sleeper{}), sf.Func("front", Front[S]{}, sf.Web[S]{}))
}

// bookedBills books the start, waits for a payment, and ends a minute later. The id wrong fails then.
func bookedBills[S any](inputs ...sf.Input) *sf.App {
	return billsOf(func(*Bill[S]) {}, func(b *Bill[S], ctx *workflow.Context, start S) error {
		if err := b.Book.Run(ctx, start); err != nil {
			return err
		}
		if _, err := b.Paid.Receive(ctx); err != nil {
			return err
		}
		if err := ctx.Sleep(time.Minute); err != nil || ctx.ID() != "wrong" {
			return err
		}
		return errors.New("the bill is wrong")
	}, inputs...)
}

func TestAMessageThatNoRunTakesBecomesADeadLetter(t *testing.T) {
	start := func(k *sftest.Kit) { k.Send("front", "a", netSum{1}) }
	pay := func(k *sftest.Kit) { k.Produce("payments", "a", "paid") }
	after := func(d time.Duration) func(*sftest.Kit) { return func(k *sftest.Kit) { k.Advance(d) } }
	cancel := func(k *sftest.Kit) { k.Cancel("bill", "a") }
	for name, c := range map[string]struct {
		steps []func(*sftest.Kit)
		says  string
	}{
		"taken":             {[]func(*sftest.Kit){start, pay}, ""},
		"the same start":    {[]func(*sftest.Kit){start, start, pay}, ""},
		"early, in time":    {[]func(*sftest.Kit){pay, after(23 * time.Hour), start}, ""},
		"too early":         {[]func(*sftest.Kit){pay, after(25 * time.Hour), start}, "no run has begun"},
		"unread":            {[]func(*sftest.Kit){start, pay, pay}, "its run has ended"},
		"unread, cancelled": {[]func(*sftest.Kit){start, pay, pay, cancel}, "its run has ended"},
		"late":              {[]func(*sftest.Kit){start, pay, after(time.Hour), pay}, "its run has ended"},
		"another start":     {[]func(*sftest.Kit){start, func(k *sftest.Kit) { k.Send("front", "a", netSum{2}) }}, "another message"},
	} {
		for _, inputs := range [][]sf.Input{nil, {workflow.DropUntaken()}} {
			k := sftest.New(t, bookedBills[netSum](inputs...))
			for _, step := range append(c.steps, after(48*time.Hour)) {
				step(k)
			}
			letters, isKept := k.DeadLetters(), c.says != "" && inputs == nil
			if isKept && (len(letters) != 1 || !strings.Contains(letters[0].Reason, c.says)) || !isKept && letters != nil {
				t.Errorf("%s, with %d settings: the dead letters are %v", name, len(inputs), letters)
			}
		}
	}
}

func TestTheSignalsOfAFailedRunBecomeDeadLettersWhenItsStepsExpire(t *testing.T) {
	k := sftest.New(t, bookedBills[netSum]())
	k.Send("front", "wrong", netSum{1})
	k.Produce("payments", "wrong", "taken")
	for _, pause := range []time.Duration{time.Hour, 25 * time.Hour, 13 * 24 * time.Hour} { // The last one waits for a start too.
		k.Produce("payments", "wrong", "surplus")
		k.Advance(pause)
	}
	if letters := k.DeadLetters(); letters != nil {
		t.Fatalf("while the run can be retried, the dead letters are %v", letters)
	}
	k.Advance(48 * time.Hour)
	if letters := k.DeadLetters(); len(letters) != 3 {
		t.Errorf("the dead letters are %v", letters)
	}
}

type (
	taggedSum struct {
		Cents int64    `json:"cents"`
		Tags  []string `json:"tags,omitempty"`
	}
	couponSum struct {
		taggedSum
		Coupon string `json:"coupon,omitempty"`
	}
	readSum struct {
		Cents int64 `json:"cents"`
	}
	grownSum struct {
		Note  string `json:"note"`
		Cents int64  `json:"cents"`
	}
	// An unorderedSum writes its keys in the order of a map.
	unorderedSum struct{ parts map[string]int }
)

func (taggedSum) TypeName() string { return "shop/Sum" }
func (readSum) TypeName() string   { return "shop/Sum" }
func (grownSum) TypeName() string  { return "shop/Sum" }

func (s *readSum) UnmarshalJSON(text []byte) error {
	type plain readSum
	return json.Unmarshal(text, (*plain)(s))
}

func (s *grownSum) UnmarshalJSON(text []byte) error {
	type plain grownSum
	return json.Unmarshal(text, (*plain)(s))
}

func (s *unorderedSum) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &s.parts) }

func (s unorderedSum) MarshalJSON() ([]byte, error) {
	var members []string
	for key, value := range s.parts {
		members = append(members, fmt.Sprintf("%q:%d", key, value))
	}
	return []byte("{" + strings.Join(members, ",") + "}"), nil
}

func TestARunGoesOnAfterADeploymentUnlessItWouldLoseAValue(t *testing.T) {
	for _, c := range []struct {
		before, after *sf.App
		start, says   string
	}{
		{bookedBills[netSum](), bookedBills[renamedSum](), `{"net_cents":500}`, `takes the stored key "net_cents"`},
		{bookedBills[taggedSum](), bookedBills[taggedSum](), `{"cents":500,"coupon":"A","tags":[]}`, ""},
		{bookedBills[taggedSum](), bookedBills[couponSum](), `{"cents":500,"coupon":"A","tags":[]}`, ""},
		{bookedBills[readSum](), bookedBills[grownSum](), `{"cents":500}`, ""},
		{bookedBills[unorderedSum](), bookedBills[unorderedSum](), `{"a":1,"b":2,"c":3,"d":4,"e":5,"f":6,"g":7,"h":8,"i":9}`, ""},
	} {
		wantFailure(t, failuresOf(c.before, func(k *sftest.Kit) {
			k.Post("bill", "a", json.RawMessage(c.start))
			k.Deploy(c.after)
			k.Produce("payments", "a", "paid")
			k.Advance(time.Hour)
			if state := k.Status("bill", "a").State; state != "done" {
				t.Errorf("the run of %s is %s", c.start, state)
			}
		}), c.says)
	}
}

// A Deposit receives its signal an hour after its start.
type Deposit[S any] struct{ Sum workflow.Signal[S] }

func (d *Deposit[S]) Run(ctx *workflow.Context, _ bool) (sum S, err error) {
	if err := ctx.Sleep(time.Hour); err != nil {
		return sum, err
	}
	return d.Sum.Receive(ctx)
}

type voucherSum struct {
	taggedSum
	Voucher string `json:"voucher,omitempty"`
}

func deposits[S any]() *sf.App {
	return sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival}, workflow.Func("deposit", Deposit[S]{}, workflow.Web(), sf.In[S]{Topic: "sums"}))
}

func TestASignalInTheInboxWaitsForCodeThatTakesItsValues(t *testing.T) {
	for _, c := range []struct {
		before, after *sf.App
		says          string
	}{
		{deposits[couponSum](), deposits[voucherSum](), `takes the stored key "coupon"`},
		{deposits[couponSum](), deposits[couponSum](), ""},
		{deposits[taggedSum](), deposits[voucherSum](), ""}, // No code has known the key.
	} {
		wantFailure(t, failuresOf(c.before, func(k *sftest.Kit) {
			k.Produce("sums", "a", json.RawMessage(`{"cents":500,"coupon":"A","producer":"till"}`))
			k.Post("deposit", "a", true)
			k.Deploy(c.after)
			k.Advance(time.Hour)
			if state := k.Status("deposit", "a").State; state != "done" {
				t.Errorf("the run is %s", state)
			}
		}), c.says)
	}
}

func TestMistakesOfAWorkflowThatLoseAValueFail(t *testing.T) {
	type bill = Bill[netSum]
	restart := func(in func(*workflow.Context) *workflow.Context) func(*bill, *workflow.Context, netSum) error {
		return func(b *bill, ctx *workflow.Context, start netSum) error {
			if start.Cents == 0 {
				return nil
			}
			b.Child.Start(in(ctx), "a", true)
			return ctx.Restart(netSum{})
		}
	}
	selects := func(reads bool) func(*bill, *workflow.Context, netSum) error {
		return func(b *bill, ctx *workflow.Context, _ netSum) error {
			next := b.Paid.Next(ctx)
			_, err := workflow.Select(ctx, next)
			if reads {
				_, err = next.Get(ctx)
			}
			_, second := b.Paid.Receive(ctx)
			return errors.Join(err, second)
		}
	}
	for _, c := range []struct {
		says string
		do   func(*bill, *workflow.Context, netSum) error
	}{
		{".Total, which the step book", func(b *bill, ctx *workflow.Context, s netSum) error { b.Total = s.Cents; return b.Book.Run(ctx, s) }},
		{"no Cancel would reach the child shop/sleeper/a", restart(func(ctx *workflow.Context) *workflow.Context { return ctx })},
		{"", restart((*workflow.Context).WithoutCancel)},
		{"has won Select is unread", selects(false)},
		{"", selects(true)},
	} {
		wantFailure(t, failuresOf(billsOf(func(*bill) {}, c.do, workflow.DropUntaken()), func(k *sftest.Kit) {
			k.Produce("payments", "a", "paid")
			k.Post("bill", "a", netSum{500})
		}), c.says)
	}

	k := sftest.New(t, billsOf(func(b *bill) { b.Total = 1 }, func(b *bill, ctx *workflow.Context, s netSum) error { return b.Book.Run(ctx, s) }))
	k.Post("bill", "a", netSum{500})
	wantFailure(t, []string{k.Status("bill", "a").Reason}, ".Total in its own copy")
}

type DeclinedError struct{}

func (DeclinedError) Error() string { return "declined" }

var errPlain, errCoded = errors.New("declined"), workflow.NewError("Declined", "declined")

type Hasty struct {
	Charge workflow.Action[bool] `step:"charge"`
}

func (c *Hasty) Run(ctx *workflow.Context, _ bool) (isKnown bool, err error) {
	defer func() { err = c.Charge.Run(ctx, false) }()
	defer func() { err = c.Charge.Run(ctx.WithoutCancel(), false) }()
	var declined DeclinedError
	err = c.Charge.Run(ctx, true)
	isKnown = errors.Is(err, errPlain) || errors.Is(err, errCoded) || errors.As(err, &declined) || err == errCoded
	err = errors.Unwrap(err)
	return isKnown || errors.Is(err, errPlain), nil
}

func TestTestsOfAnErrorThatNeverMatchFailTheTest(t *testing.T) {
	hasty := Hasty{workflow.Act(func(context.Context, bool) error { return nil })}
	failures := failuresOf(sf.New("shop", workflow.Func("hasty", hasty, workflow.Web())), func(*sftest.Kit) {})
	mistakes := []string{"a step in a defer", "an error of errors.New", "errors.As never", "== never"}
	for _, says := range mistakes {
		wantFailure(t, failures, says)
	}
	if len(failures) != len(mistakes) {
		t.Errorf("the failures are %q", failures)
	}
}
