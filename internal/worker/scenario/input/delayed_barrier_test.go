package input

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// desk has the function test/f, which echoes the first word of each message, and test/g before it. Both
// obey the same commands. The topic other feeds test/g, and the topic both feeds both.
type desk struct {
	*lab.Lab
	second *lab.Lab
	broken atomic.Bool // a message that begins with "stuck" fails
	a, b   string      // ids in different partitions
}

const (
	chained = "reaches: [test/f],"
	cycled  = "reaches: [test/f, test/g, test/f],"
)

func newDesk(t *testing.T, application, reaches string, workers int) *desk {
	d := &desk{a: lab.IDIn(0, 2, 0), b: lab.IDIn(1, 2, 0)}
	text := strings.Replace(lab.ShopModule(application), "    - {topic: other,",
		"    - {topic: both, valueType: test/command, targets: [test/f, test/h]}\n    - {topic: other, "+reaches, 1)
	d.Lab = lab.New(t, lab.Setting{Module: text, Topics: []string{"pay", "other", "both"}}, d.obey)
	d.Up()
	if workers == 2 {
		d.second = d.Beside("w2")
		d.second.Start()
		d.Until("each has a partition", func() bool { return d.OwnsOne() && d.second.OwnsOne() })
	}
	d.broken.Store(true)
	time.Sleep(2 * time.Second)
	return d
}

func (d *desk) obey(ctx context.Context, call *lab.Call, r *lab.Reply) error {
	at := func(name, id string) protocol.Address {
		return protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: name}, ID: id}
	}
	for i, argument := range call.Arguments {
		words := strings.Fields(string(argument))
		if words[0] == "stuck" && d.broken.Load() {
			return lab.ErrFlaky
		}
		if words[0] == "stuck" && len(words) > 1 {
			words = words[1:]
		}
		call.Arguments[i] = []byte(words[0])
		switch words[0] {
		case "set": // ID SECONDS MESSAGE, whose first word is the token
			seconds, _ := strconv.Atoi(words[2])
			r.Delay(at("f", words[1]), strings.Join(words[3:], " "), 1000*seconds, words[3])
		case "ask": // MESSAGE, with a timeout of 2 s
			r.Delay(call.Target, "timeout", 2000, "")
			r.Send(at("g", call.Target.ID), strings.Join(words[1:], " "))
		case "patient": // the same with a minute
			r.Delay(call.Target, "timeout", 60_000, "")
			r.Send(at("g", call.Target.ID), strings.Join(words[1:], " "))
		case "after": // SECONDS MESSAGE, to itself
			seconds, _ := strconv.Atoi(words[1])
			r.Delay(call.Target, strings.Join(words[2:], " "), 1000*seconds, "")
		case "at": // MILLISECONDS MESSAGE, to itself
			millis, _ := strconv.ParseInt(words[1], 10, 64)
			r.At(call.Target, strings.Join(words[2:], " "), time.UnixMilli(millis))
		case "takes": // SECONDS, and then replies
			seconds, _ := strconv.Atoi(words[1])
			time.Sleep(time.Duration(seconds) * time.Second)
			r.Send(at("f", call.Target.ID), "reply")
		case "tick": // HOW-MANY; each tells test/g, which does not reply
			if left, _ := strconv.Atoi(words[1]); left > 1 {
				r.Delay(call.Target, fmt.Sprint("tick ", left-1), 2000, "")
			}
			r.Send(at("g", d.b), "note")
		case "cancel":
			r.Cancel(words[1])
		case "to": // FUNCTION ID MESSAGE
			r.Send(at(words[1], words[2]), strings.Join(words[3:], " "))
		}
	}
	if call.Target.Type.Name == "h" {
		call.Target.ID = "h"
	}
	if call.Target.Type.Name == "g" {
		return nil
	}
	return lab.Echo(ctx, call, r)
}

func (d *desk) put(topic, id string, words ...string) {
	d.Put(topic, router.Partition(id, 2), id, strings.Join(words, " "))
}

// poison holds the timers of test/f, from now until mend.
func (d *desk) poison() { d.put("other", lab.IDIn(1, 2, 9), "stuck") }

func (d *desk) mend() {
	d.broken.Store(false)
	time.Sleep(time.Minute) // the longest backoff
}

// gets waits for all that an id of test/f is to get.
func (d *desk) gets(id string, words ...string) {
	d.T.Helper()
	var want []string
	for i, word := range words {
		want = append(want, fmt.Sprint(i+1, ":", word))
	}
	d.Expect(id, want...)
}

func (d *desk) rowsOf(kinds ...task.RowKind) (n int) {
	for key, value := range d.Rows() {
		if slices.Contains(kinds, task.KindOf(state.Row{Key: []byte(key.Key), Value: value})) {
			n++
		}
	}
	return n
}

func (d *desk) leavesNoRows() {
	d.T.Helper()
	d.Until("no row of a wait is left", func() bool {
		return d.rowsOf(task.RowTimer, task.RowToken, task.RowHeldMessage, task.RowNotice, task.RowHeldSince, task.RowQuestion) == 0
	})
}

// atEachDesk runs a test with one and two workers. In two further runs, crash kills the first worker.
func atEachDesk(t *testing.T, reaches string, test func(d *desk, crash func())) {
	for _, c := range []struct {
		workers int
		kills   bool
	}{{1, false}, {2, false}, {1, true}, {2, true}} {
		virtual.Subtest(t, fmt.Sprintf("%+v", c), func(t *testing.T) {
			d := newDesk(t, "", reaches, c.workers)
			test(d, func() {
				if c.kills {
					d.KillAndWipe()
					d.Start()
				}
			})
			d.leavesNoRows()
		})
	}
}

func TestALaterMessageWaitsBehindAHeldTimerAndAnEarlierOnePasses(t *testing.T) {
	atEachDesk(t, chained, func(d *desk, crash func()) {
		d.put("in", d.a, "set", d.a, "3 due")
		d.put("other", d.b, "stuck to f", d.a, "timely")
		time.Sleep(6 * time.Second)
		crash()
		d.put("in", d.a, "late")
		d.put("other", lab.IDIn(1, 2, 1), "to f", d.b, "healthy")
		d.gets(d.b, "healthy")
		time.Sleep(70 * time.Second)
		d.gets(d.a, "set")
		d.mend()
		d.gets(d.a, "set", "timely", "due", "late")
	})
}

func TestALaterMessageWaitsBehindTheTimerOfAFailingAddress(t *testing.T) {
	atEachDesk(t, "", func(d *desk, crash func()) {
		d.put("in", d.a, "set", d.a, "3 due")
		d.gets(d.a, "set")
		d.put("in", d.a, "stuck")
		time.Sleep(6 * time.Second)
		d.put("in", d.a, "cancel due")
		time.Sleep(time.Second)
		crash()
		time.Sleep(10 * time.Second)
		d.mend()
		d.gets(d.a, "set", "stuck", "due", "cancel")
	})
}

func TestATimerForAnotherIDIsABarrierAtItsReceiver(t *testing.T) {
	atEachDesk(t, cycled, func(d *desk, crash func()) {
		cancelling, spared := lab.IDIn(0, 2, 1), lab.IDIn(1, 2, 1)
		d.put("in", d.a, "set", d.b, "3 due")
		d.put("in", cancelling, "set", spared, "3 due")
		d.put("other", d.b, "stuck to f", cancelling, "cancel due")
		time.Sleep(6 * time.Second)
		d.put("in", d.b, "late")
		d.put("in", spared, "late")
		time.Sleep(time.Second)
		crash()
		time.Sleep(10 * time.Second)
		d.mend()
		d.gets(d.b, "due", "late")
		d.leavesNoRows()
		d.gets(spared, "late")
	})
}

// The slow call has more than twice the read budget, at which the mailbox of its worker waits.
func TestARecordDoesNotOvertakeATimerInAMailboxThatWaits(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "  limits: {readBudget: 10 KB}\n", cycled, 2)
		d.put("in", d.a, "set", d.b, "3 due")
		d.put("in", d.a, "to g", lab.IDIn(1, 2, 1), "takes 20", strings.Repeat("x", 50_000))
		time.Sleep(6 * time.Second)
		d.put("in", d.b, "late")
		time.Sleep(20 * time.Second)
		d.gets(d.b, "due", "late")
		d.leavesNoRows()
	})
}

func TestInACycleADeadlineWaitsForTheRepliesToWhatWasHeld(t *testing.T) {
	atEachDesk(t, cycled, func(d *desk, crash func()) {
		d.put("in", d.a, "set", d.a, "3 to g", d.b, "to f", d.a, "first")
		d.put("in", d.a, "set", d.a, "12 deadline")
		d.poison()
		time.Sleep(7 * time.Second)
		d.put("in", d.a, "to g", d.b, "to f", d.a, "second")
		time.Sleep(time.Second)
		crash()
		time.Sleep(time.Minute)
		d.mend()
		d.gets(d.a, "set", "set", "to", "first", "to", "second", "deadline")
	})
}

// No offset shows that message.
func TestADeadlineWaitsForAStuckMessageThatATimerHasSent(t *testing.T) {
	atEachDesk(t, cycled, func(d *desk, crash func()) {
		d.put("in", d.a, "set", d.a, "3 to g", d.b, "stuck to f", d.a, "reply")
		d.put("in", d.a, "set", d.a, "8 deadline")
		time.Sleep(20 * time.Second)
		crash()
		time.Sleep(20 * time.Second)
		d.mend()
		d.gets(d.a, "set", "set", "to", "reply", "deadline")
	})
}

func TestARecordForTwoFunctionsIsHeldForOneAndComesOnceToBoth(t *testing.T) {
	atEachDesk(t, chained, func(d *desk, crash func()) {
		d.put("in", d.a, "set", d.a, "3 due")
		d.poison()
		time.Sleep(6 * time.Second)
		d.put("both", d.a, "stuck")
		d.Until("the message is held", func() bool { return d.rowsOf(task.RowHeldMessage) == 1 })
		crash()
		time.Sleep(10 * time.Second)
		d.mend()
		d.gets(d.a, "set", "due", "stuck")
		d.gets("h", "stuck")
	})
}

// Each deadline asks the slow function, so each stride takes longer than the second that it covers at first.
func TestTimersInASlowCycleDoNotFallEverFurtherBehind(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "", cycled, 2)
		slow := func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			if call.Target.Type.Name == "g" {
				time.Sleep(2 * time.Second)
			}
			return d.obey(ctx, call, r)
		}
		d.Become(slow)
		d.second.Become(slow)
		const orders = 240
		for i := range orders {
			id := strconv.Itoa(i)
			d.put("in", id, "set", id, "3 to g", id, "to f", id, "reply")
			time.Sleep(500 * time.Millisecond)
		}
		began := time.Now()
		d.gets(strconv.Itoa(orders-1), "set", "to", "reply")
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("the last reply has come %v after its order", took)
		}
	})
}

func TestByTimeASlowFunctionWithTimersGetsSlowerAndStaysRight(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := &desk{a: lab.IDIn(0, 2, 0)}
		d.Lab = lab.New(t, lab.Setting{Module: lab.ShopModule(lab.ByTime), Topics: []string{"pay", "other"}}, nil)
		d.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			time.Sleep(time.Duration(len(call.Arguments)) * time.Second)
			return d.obey(ctx, call, r)
		})
		// The first calls show no use of time, so the one that sets the first timer is stretched.
		at, want := time.Now().Add(-time.Hour), []string(nil)
		for range 30 {
			at, want = at.Add(time.Second), append(want, "warm")
			putAt(d.Lab, at, "in", 0, d.a, "warm")
		}
		for range 10 {
			at, want = at.Add(4*time.Second), append(want, "set", "due", "cancel")
			putAt(d.Lab, at, "in", 0, d.a, "set "+d.a+" 1 due")
			putAt(d.Lab, at.Add(2*time.Second), "in", 0, d.a, "cancel due")
		}
		d.Up()
		time.Sleep(2 * time.Minute)
		d.gets(d.a, want...)
	})
}

func TestByTimeAFullBufferKeepsItsOrderOnDisk(t *testing.T) {
	for _, kills := range []bool{false, true} {
		virtual.Subtest(t, fmt.Sprint("kills: ", kills), func(t *testing.T) {
			d := newDesk(t, lab.ByTime+"  limits: {readBudget: 1MiB}\n", chained, 1)
			d.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
				for i := 0; i < 40 && string(call.Arguments[0]) == "burst"; i++ {
					r.Send(lab.FunctionAt(d.a), fmt.Sprint("m", i, " ", strings.Repeat("x", 100_000)))
				}
				return d.obey(ctx, call, r)
			})
			d.put("other", d.b, "stuck to f", d.a, "earliest")
			time.Sleep(2 * time.Second)
			d.put("other", d.a, "burst")
			time.Sleep(2 * time.Second)
			d.put("in", d.a, "latest")
			d.Until("messages are held", func() bool { return d.rowsOf(task.RowHeldMessage) > 10 })
			if kills {
				d.KillAndWipe()
				d.Up()
			}
			time.Sleep(5 * time.Second)
			if bytes := d.Metric("statefun_reorder_buffer_bytes"); bytes > 2<<20 {
				t.Errorf("the buffer has %v bytes", bytes)
			}
			d.mend()
			want := []string{"earliest"}
			for i := range 40 {
				want = append(want, fmt.Sprint("m", i))
			}
			d.gets(d.a, append(want, "latest")...)
			d.leavesNoRows()
		})
	}
}

func TestByTimeATimeoutOfABacklogGivesItsReplierAsLongAsLive(t *testing.T) {
	for question, want := range map[string][]string{
		"takes 0":         {"ask", "reply", "timeout"},
		"takes 1":         {"ask", "reply", "timeout"},
		"takes 5":         {"ask", "timeout", "reply"},
		"after 9 takes 0": {"ask", "timeout", "reply"},
	} {
		for _, kills := range []bool{false, true} {
			virtual.Subtest(t, fmt.Sprint(question, ", kills: ", kills), func(t *testing.T) {
				d := &desk{a: lab.IDIn(0, 2, 0)}
				d.Lab = lab.New(t, lab.Setting{Module: quotesModule(lab.ByTime, "test/g") + timesOut("test/g"), Topics: []string{"pay", "other"}}, d.obey)
				putAt(d.Lab, time.Now().Add(-time.Minute), "in", 0, d.a, "ask "+question)
				d.Up()
				if kills {
					d.Until("the question is asked", func() bool { return len(d.Outputs()[d.a]) > 0 })
					d.KillAndWipe()
					d.Up()
				}
				time.Sleep(10 * time.Second)
				d.gets(d.a, want...)
				d.leavesNoRows()
			})
		}
	}
}

func TestByTimeAnAddressCatchesUpAlthoughItsMessagesGetNoReply(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := &desk{a: lab.IDIn(0, 2, 0), b: lab.IDIn(1, 2, 0)}
		d.Lab = lab.New(t, lab.Setting{Module: quotesModule(lab.ByTime, "test/g") + timesOut("test/g"), Topics: []string{"pay", "other"}}, d.obey)
		putAt(d.Lab, time.Now().Add(-time.Minute), "in", 0, d.a, "tick 100")
		d.Up()
		time.Sleep(21 * time.Second)
		if ticks := len(d.Outputs()[d.a]); ticks != 41 {
			t.Errorf("%d ticks have come, want the 41 that are due", ticks)
		}
	})
}

func TestByTimeNoRestartBeginsATimeoutAnew(t *testing.T) {
	for _, question := range []string{"note", "stuck"} {
		virtual.Subtest(t, question, func(t *testing.T) {
			d := &desk{a: lab.IDIn(0, 2, 0)}
			d.broken.Store(true)
			d.Lab = lab.New(t, lab.Setting{Module: quotesModule(lab.ByTime, "test/g") + timesOut("test/g"), Topics: []string{"pay", "other"}}, d.obey)
			d.Up()
			d.put("in", d.a, "patient", question)
			due := time.Now().Add(time.Minute)
			for range 2 {
				time.Sleep(25 * time.Second)
				d.KillAndWipe()
				d.Up()
			}
			time.Sleep(time.Until(due) + 10*time.Second)
			if got := d.Outputs()[d.a]; len(got) != 2 {
				t.Errorf("10 s after its date the timeout has not come: %v", got)
			}
		})
	}
}

func TestByTimeAnUnansweredQuestionOfABacklogHoldsNoLiveTimer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := &desk{a: lab.IDIn(0, 2, 0)}
		d.broken.Store(true)
		d.Lab = lab.New(t, lab.Setting{Module: quotesModule(lab.ByTime, "test/g") + timesOut("test/g"), Topics: []string{"pay", "other"}}, d.obey)
		putAt(d.Lab, time.Now().Add(-time.Hour), "in", 0, d.a, "ask stuck")
		d.Up()
		time.Sleep(10 * time.Second)
		d.put("in", d.a, "after 2 rings")
		time.Sleep(3 * time.Second)
		d.gets(d.a, "ask", "timeout", "after", "rings")
	})
}

func TestAHeldMessageWaitsForTheTimerThatAnEarlierTimerSets(t *testing.T) {
	for _, reaches := range []string{chained, cycled} {
		virtual.Subtest(t, reaches, func(t *testing.T) {
			d := newDesk(t, "", reaches, 1)
			deadline := time.Now().Add(6 * time.Second).UnixMilli()
			d.put("in", d.a, "after 3 at", fmt.Sprint(deadline), "deadline")
			time.Sleep(time.Second)
			d.poison()
			time.Sleep(10 * time.Second)
			d.put("in", d.a, "paid")
			time.Sleep(3 * time.Second)
			d.mend()
			d.gets(d.a, "after", "at", "deadline", "paid")
			d.leavesNoRows()
		})
	}
}

func TestAHeldMessageWaitsForTheTimerThatAnEarlierHeldMessageSets(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "", chained, 1)
		deadline := time.Now().Add(9 * time.Second).UnixMilli()
		d.put("in", d.a, "after 3 opened")
		time.Sleep(time.Second)
		d.poison()
		time.Sleep(5 * time.Second)
		d.put("in", d.a, "at", fmt.Sprint(deadline), "deadline")
		time.Sleep(6 * time.Second)
		d.put("in", d.a, "paid")
		time.Sleep(3 * time.Second)
		d.mend()
		d.gets(d.a, "after", "opened", "at", "deadline", "paid")
		d.leavesNoRows()
	})
}

func TestAfterAnOutageATimerWaitsForWhatASenderSendsToItself(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "", chained, 1)
		d.put("in", d.a, "after 5 due")
		d.gets(d.a, "after")
		d.Kill()
		d.put("other", d.a, "stuck to g", d.a, "to g", d.a, "takes 1")
		time.Sleep(time.Minute)
		d.Start()
		time.Sleep(5 * time.Second)
		d.mend()
		d.gets(d.a, "after", "reply", "due")
	})
}

// The timer becomes due during the first call after the outage, which is too short to count as stuck.
func TestATimerWaitsForWhatABacklogSendsToItsOwnAddress(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		d := newDesk(t, "", chained, 1)
		due := time.Now().Add(time.Minute)
		d.put("in", d.a, "at", fmt.Sprint(due.UnixMilli()), "due")
		d.gets(d.a, "at")
		d.Kill()
		d.put("in", d.a, "to f", d.a, "own")
		d.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			time.Sleep(time.Until(due.Add(400 * time.Millisecond)))
			return d.obey(ctx, call, r)
		})
		time.Sleep(time.Until(due.Add(-500 * time.Millisecond)))
		d.Start()
		time.Sleep(5 * time.Second)
		d.gets(d.a, "at", "to", "own", "due")
	})
}
