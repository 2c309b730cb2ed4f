package sftest_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type (
	Inquiry  struct{}
	Timeout  struct{}
	Approval struct{}
)

const term = 10 * time.Second

// Teller does what each word says, and publishes all that happens to it.
type Teller struct {
	Late   sf.Timer[Timeout]   `timer:"late"`
	Due    sf.Timer[Timeout]   `timer:"due,clock"`
	Fetch  sf.Request[Inquiry] `service:"bank" path:"quotes"`
	Quote  sf.Ask[Broker, Inquiry, bool]
	Report sf.To[Archive, string]
	Events sf.Out[string] `topic:"events"`
}

func (d *Teller) Hear(ctx *sf.Context, word string) error {
	d.Events.Publish(ctx, ctx.ID()+"="+word)
	switch word {
	case "request":
		d.Fetch.Send(ctx, Inquiry{})
		d.Late.After(ctx, term, Timeout{})
	case "ask":
		d.Quote.Send(ctx, ctx.ID(), Inquiry{})
		d.Late.After(ctx, term, Timeout{})
	case "bill":
		d.Due.After(ctx, term, Timeout{})
	case "pay":
		d.Due.Cancel(ctx)
	}
	return nil
}

func (d *Teller) Fetched(ctx *sf.Context, _ sf.Response[Inquiry]) error {
	d.Events.Publish(ctx, ctx.ID()+"=answer")
	d.Report.Send(ctx, ctx.ID(), "report")
	d.Late.After(ctx, time.Minute, Timeout{})
	return nil
}

func (d *Teller) Quoted(ctx *sf.Context, _ bool) error {
	d.Events.Publish(ctx, ctx.ID()+"=quote")
	d.Late.Cancel(ctx)
	return nil
}

func (d *Teller) GiveUp(ctx *sf.Context, _ Timeout) error {
	d.Events.Publish(ctx, ctx.ID()+"=timeout")
	return nil
}

// Broker replies when its own service has answered.
type Broker struct {
	Asker sf.Reply[bool]      `state:"asker"`
	Fetch sf.Request[Inquiry] `service:"bank" path:"rates"`
}

func (b *Broker) Quote(ctx *sf.Context, _ Inquiry, asker sf.Reply[bool]) error {
	b.Asker = asker
	b.Fetch.Send(ctx, Inquiry{})
	return nil
}

func (b *Broker) Fetched(ctx *sf.Context, _ sf.Response[Inquiry]) error {
	b.Asker.Send(ctx, true)
	return nil
}

// Archive is behind Teller, and reads a topic of its own too.
type Archive struct {
	Events sf.Out[string] `topic:"events"`
}

func (a *Archive) Keep(ctx *sf.Context, word string) error {
	a.Events.Publish(ctx, ctx.ID()+"="+word)
	return nil
}

var tellers = sf.New("t", sf.Options{BacklogOrder: sf.ByTime}, sf.Service{Name: "bank", URL: "http://127.0.0.1:1/"},
	sf.Func("teller", Teller{}, sf.In[string]{Topic: "words"}, sf.TimesOut[Broker]{}),
	sf.Func("broker", Broker{}), sf.Func("archive", Archive{}, sf.In[string]{Topic: "notes"}))

// expectEvents compares the records of the topic events since the last look, which are ID=EVENT.
func expectEvents(t *testing.T, k *sftest.Kit, want ...string) {
	t.Helper()
	if got := sftest.Published[string](k, "events"); !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

// afterAnHour plays an outage that goes on for an hour after some steps.
func afterAnHour(k *sftest.Kit, steps func()) {
	k.Outage(func() {
		steps()
		k.Advance(time.Hour)
	})
}

func TestARequestOfABacklogHasItsWholeTimeout(t *testing.T) {
	for seed := range uint64(10) {
		k := sftest.New(t, tellers, sftest.Seed(seed))
		afterAnHour(k, func() { k.Produce("words", "ada", "request") })
		k.Advance(term - time.Second)
		expectEvents(t, k, "ada=request")
		k.Advance(time.Second)
		expectEvents(t, k, "ada=timeout")
	}
}

func TestLaterRecordsAndTheFunctionsBehindWaitForTheAnswerToARequest(t *testing.T) {
	k := sftest.New(t, tellers)
	afterAnHour(k, func() {
		k.Produce("words", "ada", "request")
		k.Advance(5 * time.Second)
		k.Produce("words", "ada", "later")
		k.Produce("words", "bob", "other")
		k.Produce("notes", "ada", "note")
	})
	expectEvents(t, k, "ada=request", "bob=other")
	k.Requests("bank")[0].Respond(http.StatusOK, nil)
	expectEvents(t, k, "ada=answer", "ada=report", "ada=later", "ada=note")

	k.Advance(time.Minute - time.Second) // The delay that the answer has begun counts from the clock.
	expectEvents(t, k)
	k.Advance(time.Second)
	expectEvents(t, k, "ada=timeout")
}

func TestAQuestionOfABacklogHasItsWholeTimeout(t *testing.T) {
	k := sftest.New(t, tellers)
	afterAnHour(k, func() {
		k.Produce("words", "ada", "ask")
		k.Produce("words", "bob", "ask")
	})
	k.Advance(term - time.Second)
	k.Requests("bank")[0].Respond(http.StatusOK, nil)
	expectEvents(t, k, "ada=ask", "bob=ask", "ada=quote")
	k.Advance(term)
	expectEvents(t, k, "bob=timeout")
}

func TestAPromptPaymentMeetsADeadlineFromTheClock(t *testing.T) {
	for seed := range uint64(10) {
		k := sftest.New(t, tellers, sftest.Seed(seed))
		afterAnHour(k, func() {
			for _, id := range []string{"ada", "bob", "bob"} {
				k.Produce("words", id, "bill")
				k.Advance(time.Minute)
			}
		})
		k.Advance(term - time.Second)
		k.Produce("words", "ada", "pay")
		expectEvents(t, k, "ada=bill", "bob=bill", "bob=bill", "ada=pay")
		k.Advance(time.Second)
		expectEvents(t, k, "bob=timeout")
	}
}

// Approving waits for an approval, and then for another one after it has asked for that.
type Approving struct {
	Approved workflow.Signal[Approval]
	Check    workflow.Action[string] `step:"check"`
	Events   workflow.Out[string]    `topic:"events"`
}

func (a *Approving) Run(ctx *workflow.Context, word string) error {
	var err error
	switch word {
	case "remind":
		err = a.Events.Publish(ctx, ctx.ID()+"=reminder")
	case "check":
		inTime, stop := ctx.WithTimeout(term)
		defer stop()
		return errors.Join(a.Check.Run(inTime, word), a.Events.Publish(ctx, ctx.ID()+"=checked"))
	}
	inTime, stop := ctx.WithTimeout(term)
	defer stop()
	if _, late := a.Approved.Receive(inTime); late != nil {
		return errors.Join(err, a.Events.Publish(ctx, ctx.ID()+"=too late"))
	}
	return errors.Join(err, a.Events.Publish(ctx, ctx.ID()+"=approved"))
}

func TestATimeoutOfAWorkflowCountsFromItsRunUnlessItHasSentSomething(t *testing.T) {
	check := workflow.Act(func(context.Context, string) error { return nil })
	k := sftest.New(t, sf.New("t", sf.Options{BacklogOrder: sf.ByTime},
		workflow.Func("approving", Approving{Check: check}, sf.In[string]{Topic: "words"}, sf.In[Approval]{Topic: "approvals"})))
	afterAnHour(k, func() {
		k.Produce("words", "ada", "wait")
		k.Produce("words", "bob", "remind")
		k.Produce("words", "eve", "check")
		k.Advance(time.Minute)
	})
	expectEvents(t, k, "bob=reminder", "ada=too late", "eve=checked")
	k.Advance(term - time.Second)
	k.Produce("approvals", "bob", Approval{})
	expectEvents(t, k, "bob=approved")
}

func TestAHeldStepTimesOutAfterItsWholeTerm(t *testing.T) {
	for _, order := range []sf.Options{{BacklogOrder: sf.ByArrival}, {BacklogOrder: sf.ByTime}} {
		check := workflow.Act(func(ctx context.Context, _ string) error { return ctx.Err() })
		k := sftest.New(t, sf.New("t", order, workflow.Func("checking", Checking{Check: check}, sf.In[string]{Topic: "words"})))
		k.Hold("check")
		afterAnHour(k, func() { k.Produce("words", "ada", "in a backlog") })
		k.Advance(time.Second)
		k.Produce("words", "bob", "live")
		k.Advance(term - 2*time.Second)
		expectEvents(t, k)
		k.Advance(time.Second)
		expectEvents(t, k, "ada=too late")
		k.Advance(time.Second)
		expectEvents(t, k, "bob=too late")
	}
}

// Checking gives its step a term.
type Checking struct {
	Check  workflow.Action[string] `step:"check,cancellable"`
	Events workflow.Out[string]    `topic:"events"`
}

func (c *Checking) Run(ctx *workflow.Context, word string) error {
	inTime, stop := ctx.WithTimeout(term)
	defer stop()
	if late := c.Check.Run(inTime, word); late != nil {
		return c.Events.Publish(ctx, ctx.ID()+"=too late")
	}
	return nil
}

// Dunning publishes the time of its deadline.
type Dunning struct {
	Due   sf.Timer[Timeout] `timer:"due,clock"`
	Times sf.Out[time.Time] `topic:"times"`
}

func (d *Dunning) Bill(ctx *sf.Context, _ string) error {
	d.Due.After(ctx, term, Timeout{})
	return nil
}

func (d *Dunning) Remind(ctx *sf.Context, _ Timeout) error {
	d.Times.Publish(ctx, ctx.Time())
	return nil
}

func TestADeadlineFromTheClockHasItsDateAsItsTime(t *testing.T) {
	k := sftest.New(t, sf.New("t", sf.Options{BacklogOrder: sf.ByTime}, sf.Func("dunning", Dunning{}, sf.In[string]{Topic: "words"})))
	afterAnHour(k, func() { k.Produce("words", "ada", "bill") })
	date := k.Now().Add(term)
	afterAnHour(k, func() {}) // So the date is neither the clock, nor does it follow from the record.
	if got := sftest.Published[time.Time](k, "times"); len(got) != 1 || !got[0].Equal(date) {
		t.Errorf("got %v, want %v", got, date)
	}
}
