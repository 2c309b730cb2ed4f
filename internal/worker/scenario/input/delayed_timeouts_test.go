package input

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const (
	quoteTakes   = 4500 * time.Millisecond
	checkTakes   = 1500 * time.Millisecond
	quoteTimeout = 2 * time.Second
	namesQuote   = "timers of test/f wait for test/quote"
)

// quotes is an application whose orders, test/f, set a timer and ask test/quote or test/check. When
// the timer fires, they tell test/bill.
type quotes struct {
	lab.Shop
	file      *lab.ModuleFile
	other     *lab.Lab
	near, far int32
	billedAt  sync.Map
}

func timesOut(functions string) string {
	return "---\nkind: statefun-kafka.v1/timers\nspec: {function: test/f, timesOut: [" + functions + "]}\n"
}

func quotesModule(order, reaches string) string {
	return strings.Replace(lab.ShopModule(order), "      targets: [test/f]\n", "      targets: [test/f]\n      reaches: ["+reaches+"]\n", 1)
}

// newQuotes starts one worker. It keeps all orders if a second one joins.
func newQuotes(t *testing.T, module string) *quotes {
	q := &quotes{}
	q.Lab = lab.New(t, lab.Setting{Module: module, Topics: []string{"pay", "other"}}, q.answer)
	q.file = lab.NewModuleFile(q.Lab, lab.At(q.Lab.Serve(), module))
	q.Up()
	time.Sleep(2 * time.Second)
	return q
}

func (q *quotes) withSecond() *quotes {
	q.other, q.near, q.far = q.Second()
	time.Sleep(2 * time.Second)
	return q
}

func (q *quotes) answer(ctx context.Context, c *lab.Call, r *lab.Reply) error {
	named := func(function, id string) protocol.Address {
		return protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: function}, ID: id}
	}
	for i, a := range c.Arguments {
		word, id, _ := strings.Cut(string(a), " ")
		switch c.Target.Type.Name + " " + word {
		case "f quote", "f check":
			q.OrderedAt.Store(c.Target.ID, time.Now())
			r.Delay(c.Target, "due", int(quoteTimeout.Milliseconds()), "")
			r.Send(named(word, id), "ask "+c.Target.ID)
		case "f due":
			q.DueAt.Store(c.Target.ID, time.Now())
			r.Send(named("bill", c.Target.ID), "bill")
		case "g ask":
			r.Send(named("quote", c.Target.ID), "ask "+c.Target.ID)
		case "bill bill":
			q.billedAt.Store(c.Target.ID, time.Now())
		case "quote ask":
			time.Sleep(quoteTakes)
			r.Send(lab.FunctionAt(id), "reply")
		case "check ask":
			time.Sleep(checkTakes)
			r.Send(lab.FunctionAt(id), "reply")
		}
		c.Arguments[i] = []byte(word)
	}
	if c.Target.Type.Name != "f" {
		return nil
	}
	return lab.Echo(ctx, c, r)
}

// ask lets the nth order ask an id of the far partition. It returns the order and its timer's date.
func (q *quotes) ask(function string, n int) (id string, due time.Time) {
	id = lab.IDIn(q.near, 2, n)
	lab.PutFor(q.Shop.Lab, id, function+" "+lab.IDIn(q.far, 2, n))
	q.Until("the order is placed", func() bool { _, is := q.OrderedAt.Load(id); return is })
	at, _ := q.OrderedAt.Load(id)
	return id, at.(time.Time).Add(quoteTimeout)
}

func inBothOrders(t *testing.T, name string, test func(t *testing.T, order string)) {
	for kind, order := range map[string]string{"arrival": "", "time": lab.ByTime} {
		virtual.Subtest(t, strings.TrimSpace(kind+" "+name), func(t *testing.T) { test(t, order) })
	}
}

func TestATimeoutFiresWhileItsReplierIsSlow(t *testing.T) {
	for name, reaches := range map[string]string{
		"alone": "test/quote, test/bill", "before a check": "test/quote, test/check, test/bill, test/f",
	} {
		inBothOrders(t, name, func(t *testing.T, order string) {
			q := newQuotes(t, quotesModule(order, reaches)+timesOut("test/quote")).withSecond()
			id, due := q.ask("quote", 0)
			lab.PutFor(q.Shop.Lab, lab.IDIn(q.near, 2, 1), "quote "+lab.IDIn(q.far, 2, 0)) // This request waits in a queue, so its reply has an old time.
			q.Expect(id, "1:quote", "2:due", "3:reply")
			q.Expect(lab.IDIn(q.near, 2, 1), "1:quote", "2:due", "3:reply")
			if at, is := q.billedAt.Load(id); !is || at.(time.Time).Sub(due) > time.Second/2 {
				t.Errorf("the timeout of %v has reached the bill at %v", due, at)
			}
			for _, l := range []*lab.Lab{q.Lab, q.other} {
				if l.Metric("statefun_out_of_order_total")+l.Metric("statefun_timers_undeclared_ways") > 0 || l.HasNote(control.NoteSlowReply, "") {
					t.Errorf("%s reports the reply", l.Name)
				}
			}
		})
	}
}

func TestTimersStillWaitForTheRepliersThatTheyDoNotTimeOut(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		q := newQuotes(t, quotesModule(order, "test/quote, test/check, test/f")+timesOut("test/quote"))
		id, _ := q.ask("check", 0)
		q.Expect(id, "1:check")
		q.Kill()
		time.Sleep(2 * quoteTimeout)
		q.Up()
		q.Expect(id, "1:check", "2:reply", "3:due")
	})
}

func TestAReplierThatMakesLiveTimersLateIsNamed(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		inBothOrders(t, fmt.Sprint("workers=", workers), func(t *testing.T, order string) {
			q := newQuotes(t, quotesModule(order, "test/quote, test/check, test/f"))
			if workers == 2 {
				q.withSecond()
			}
			if q.Lateness(q.ask("check", 0)); q.HasNote(control.NoteSlowReply, "") {
				t.Error("a reply that came in time is reported")
			}
			if late := q.Lateness(q.ask("quote", 1)); late < quoteTakes-quoteTimeout {
				t.Errorf("the timer has waited only %v for the reply", late)
			}
			if !q.HasNote(control.NoteSlowReply, namesQuote) || q.HasNote(control.NoteSlowReply, "test/check") || q.Said.Count("timesOut") != 1 {
				t.Error("status and one line of the log should name test/quote alone")
			}
		})
	}
}

func TestAReplierIsNamedAlsoBesideOneThatIsTimedOut(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		q := newQuotes(t, quotesModule(order, "test/quote, test/check, test/f")+timesOut("test/check"))
		if q.Lateness(q.ask("quote", 0)); !q.HasNote(control.NoteSlowReply, namesQuote) {
			t.Error("status does not name test/quote")
		}
	})
}

// The quote forwards to test/f, which has declared nothing. Only the topic's reader times the quote out.
func TestATimeoutLeavesTheDeadlineOfAnotherFunctionAsItIs(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		module := strings.Replace(lab.ShopModule(order), "targets: [test/g]", "targets: [test/g], reaches: [test/quote, test/f, test/g]", 1)
		q := newQuotes(t, module+strings.Replace(timesOut("test/quote"), "test/f", "test/g", 1))
		id, _ := q.ask("check", 0)
		q.Put("other", 0, id, "ask")
		q.Expect(id, "1:check", "2:reply", "3:reply", "4:due")
		if !q.HasNote(control.NoteSlowReply, namesQuote) {
			t.Error("status does not name test/quote")
		}
	})
}

func TestTheWaitForRepliesInABacklogIsNotReported(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		q := newQuotes(t, quotesModule(order, "test/quote, test/f"))
		id, due := q.ask("quote", 0)
		q.Expect(id, "1:quote")
		q.Kill()
		time.Sleep(2 * quoteTimeout)
		q.Up()
		if q.Lateness(id, due); q.Said.Has("timesOut") {
			t.Error("the wait is reported")
		}
	})
}

func TestAReloadTurnsAMeantWaitIntoATimeout(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		q := newQuotes(t, quotesModule(order, "test/quote, test/f")+timesOut(""))
		if late := q.Lateness(q.ask("quote", 0)); late < quoteTakes-quoteTimeout || q.Said.Has("timesOut") {
			t.Errorf("the timer has waited only %v, or the wait is reported", late)
		}
		q.file.Change(timesOut(""), timesOut("test/quote"))
		time.Sleep(2 * time.Second) // By time, the delay begins when the new watermarks let the question reach its replier.
		if late := q.Lateness(q.ask("quote", 1)); late > time.Second/4 {
			t.Errorf("the timeout is %v late", late)
		}
	})
}
