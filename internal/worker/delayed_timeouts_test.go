package worker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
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
	shop
	file      *moduleFile
	other     *lab
	near, far int32
	billedAt  sync.Map
}

func timesOut(functions string) string {
	return "---\nkind: statefun-kafka.v1/timers\nspec: {function: test/f, timesOut: [" + functions + "]}\n"
}

func quotesModule(order, reaches string) string {
	return strings.Replace(shopModule(order), "      targets: [test/f]\n", "      targets: [test/f]\n      reaches: ["+reaches+"]\n", 1)
}

// newQuotes starts one worker. It keeps all orders if a second one joins.
func newQuotes(t *testing.T, module string) *quotes {
	q := &quotes{}
	q.lab = newLab(t, setting{module: module, topics: []string{"pay", "other"}}, q.answer)
	q.file = newModuleFile(q.lab, at(q.lab.serve(), module))
	q.up()
	time.Sleep(2 * time.Second)
	return q
}

func (q *quotes) withSecond() *quotes {
	q.other, q.near, q.far = q.second()
	time.Sleep(2 * time.Second)
	return q
}

func (q *quotes) answer(ctx context.Context, c *callOf, r *reply) error {
	named := func(function, id string) protocol.Address {
		return protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: function}, ID: id}
	}
	for i, a := range c.arguments {
		word, id, _ := strings.Cut(string(a), " ")
		switch c.target.Type.Name + " " + word {
		case "f quote", "f check":
			q.orderedAt.Store(c.target.ID, time.Now())
			r.delay(c.target, "due", int(quoteTimeout.Milliseconds()), "")
			r.send(named(word, id), "ask "+c.target.ID)
		case "f due":
			q.dueAt.Store(c.target.ID, time.Now())
			r.send(named("bill", c.target.ID), "bill")
		case "g ask":
			r.send(named("quote", c.target.ID), "ask "+c.target.ID)
		case "bill bill":
			q.billedAt.Store(c.target.ID, time.Now())
		case "quote ask":
			time.Sleep(quoteTakes)
			r.send(functionAt(id), "reply")
		case "check ask":
			time.Sleep(checkTakes)
			r.send(functionAt(id), "reply")
		}
		c.arguments[i] = []byte(word)
	}
	if c.target.Type.Name != "f" {
		return nil
	}
	return echo(ctx, c, r)
}

// ask lets the nth order ask an id of the far partition. It returns the order and its timer's date.
func (q *quotes) ask(function string, n int) (id string, due time.Time) {
	id = idIn(q.near, 2, n)
	q.putFor(id, function+" "+idIn(q.far, 2, n))
	q.until("the order is placed", func() bool { _, is := q.orderedAt.Load(id); return is })
	at, _ := q.orderedAt.Load(id)
	return id, at.(time.Time).Add(quoteTimeout)
}

func inBothOrders(t *testing.T, name string, test func(t *testing.T, order string)) {
	for kind, order := range map[string]string{"arrival": "", "time": byTime} {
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
			q.putFor(idIn(q.near, 2, 1), "quote "+idIn(q.far, 2, 0)) // This request waits in a queue, so its reply has an old time.
			q.expect(id, "1:quote", "2:due", "3:reply")
			q.expect(idIn(q.near, 2, 1), "1:quote", "2:due", "3:reply")
			if at, is := q.billedAt.Load(id); !is || at.(time.Time).Sub(due) > time.Second/2 {
				t.Errorf("the timeout of %v has reached the bill at %v", due, at)
			}
			for _, l := range []*lab{q.lab, q.other} {
				if l.metric("statefun_out_of_order_total")+l.metric("statefun_timers_undeclared_ways") > 0 || l.hasNote(control.NoteSlowReply, "") {
					t.Errorf("%s reports the reply", l.name)
				}
			}
		})
	}
}

func TestTimersStillWaitForTheRepliersThatTheyDoNotTimeOut(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		q := newQuotes(t, quotesModule(order, "test/quote, test/check, test/f")+timesOut("test/quote"))
		id, _ := q.ask("check", 0)
		q.expect(id, "1:check")
		q.kill()
		time.Sleep(2 * quoteTimeout)
		q.up()
		q.expect(id, "1:check", "2:reply", "3:due")
	})
}

func TestAReplierThatMakesLiveTimersLateIsNamed(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		inBothOrders(t, fmt.Sprint("workers=", workers), func(t *testing.T, order string) {
			q := newQuotes(t, quotesModule(order, "test/quote, test/check, test/f"))
			if workers == 2 {
				q.withSecond()
			}
			if q.lateness(q.ask("check", 0)); q.hasNote(control.NoteSlowReply, "") {
				t.Error("a reply that came in time is reported")
			}
			if late := q.lateness(q.ask("quote", 1)); late < quoteTakes-quoteTimeout {
				t.Errorf("the timer has waited only %v for the reply", late)
			}
			if !q.hasNote(control.NoteSlowReply, namesQuote) || q.hasNote(control.NoteSlowReply, "test/check") || q.said.count("timesOut") != 1 {
				t.Error("status and one line of the log should name test/quote alone")
			}
		})
	}
}

func TestAReplierIsNamedAlsoBesideOneThatIsTimedOut(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		q := newQuotes(t, quotesModule(order, "test/quote, test/check, test/f")+timesOut("test/check"))
		if q.lateness(q.ask("quote", 0)); !q.hasNote(control.NoteSlowReply, namesQuote) {
			t.Error("status does not name test/quote")
		}
	})
}

// The quote forwards to test/f, which has declared nothing. Only the topic's reader times the quote out.
func TestATimeoutLeavesTheDeadlineOfAnotherFunctionAsItIs(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		module := strings.Replace(shopModule(order), "targets: [test/g]", "targets: [test/g], reaches: [test/quote, test/f, test/g]", 1)
		q := newQuotes(t, module+strings.Replace(timesOut("test/quote"), "test/f", "test/g", 1))
		id, _ := q.ask("check", 0)
		q.put("other", 0, id, "ask")
		q.expect(id, "1:check", "2:reply", "3:reply", "4:due")
		if !q.hasNote(control.NoteSlowReply, namesQuote) {
			t.Error("status does not name test/quote")
		}
	})
}

func TestTheWaitForRepliesInABacklogIsNotReported(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		q := newQuotes(t, quotesModule(order, "test/quote, test/f"))
		id, due := q.ask("quote", 0)
		q.expect(id, "1:quote")
		q.kill()
		time.Sleep(2 * quoteTimeout)
		q.up()
		if q.lateness(id, due); q.said.has("timesOut") {
			t.Error("the wait is reported")
		}
	})
}

func TestAReloadTurnsAMeantWaitIntoATimeout(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		q := newQuotes(t, quotesModule(order, "test/quote, test/f")+timesOut(""))
		if late := q.lateness(q.ask("quote", 0)); late < quoteTakes-quoteTimeout || q.said.has("timesOut") {
			t.Errorf("the timer has waited only %v, or the wait is reported", late)
		}
		q.file.change(timesOut(""), timesOut("test/quote"))
		if late := q.lateness(q.ask("quote", 1)); late > time.Second/4 {
			t.Errorf("the timeout is %v late", late)
		}
	})
}
