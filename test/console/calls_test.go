package console

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// wished is a call of a cart, so many minutes ago, that replaces its wish.
func wished(ago int, before, after string) recording.Call {
	cart := protocol.TypeName{Namespace: "shop", Name: "cart"}
	wish := protocol.AppendTypedValue(nil, "shop/wish", []byte(after))
	return recording.Call{
		Head: recording.Head{Outcome: recording.Answered, Time: time.Now().Add(-time.Duration(ago) * time.Minute)}, Target: protocol.Address{Type: cart, ID: "wisher"},
		States: []protocol.StateValue{{Name: "wish", Type: "shop/wish", Value: []byte(before), Present: before != ""}},
		Inputs: []recording.Input{{Argument: wish, Origin: &recording.Origin{Topic: "wishes", Partition: 3, Offset: 1207}}},
		Answer: protocol.Answer{
			Mutations: []protocol.Mutation{{Name: "wish", Type: "shop/wish", Value: []byte(after)}},
			Delayed:   []protocol.DelayedMessage{{Target: protocol.Address{Type: cart, ID: "ada"}, Argument: wish, Delay: time.Hour}},
		},
	}
}

func TestAStateIsBroughtBackFromTheTableOfCalls(t *testing.T) {
	t.Parallel()
	app, site := shop(t)
	b := open(t, site)
	const page = "/address?function=shop/cart&id=wisher"
	b.do(chromedp.EmulateViewport(1280, 800))
	b.visit(page)
	b.shows("There are none: recording is off")
	for range 20 {
		app.Called(wished(50, "", "water"))
	}
	app.Record(func(r *controltest.Recorded) { r.Run = "" })
	app.Called(wished(40, "water", "milk"))
	app.Record(func(r *controltest.Recorded) { r.Run = "second" })
	failed, second, third := wished(25, "<b>tea</b>", "coffee"), wished(30, "milk", "<b>tea</b>"), wished(20, "<b>tea</b>", "coffee")
	failed.Outcome, failed.Note, failed.Answer = recording.Failed, "the price list is missing", protocol.Answer{}
	app.Called(second, failed, third)
	b.visit(page)
	b.shows("milk → <b>tea</b>") // as text
	b.shows("the price list is missing")
	b.shows("worker w0 did not record")
	b.shoot("calls")
	b.click("Older calls")
	b.shows("the recording had not begun")
	b.click("Newest calls")
	b.follow(chromedp.Click(`#calls tbody tr:nth-child(3) button`))
	b.shows("Are you sure?")
	b.click("Do it")
	b.shows("Done: revert-state")
	b.until(`document.querySelector('#live td.value').textContent === '<b>tea</b>'`)
	if made := app.Changes(); len(made) != 1 || made[0].Change.Action != control.ActionRevert {
		t.Errorf("changes %+v", made)
	}
}
