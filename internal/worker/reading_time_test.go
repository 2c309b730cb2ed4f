package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// trio is three workers that run the functions of a timeline.
type trio struct {
	*lab
	all  []*lab
	down atomic.Bool // all functions fail, but for the relay
}

func newTrio(t *testing.T) *trio {
	g := &trio{}
	serve := func(ctx context.Context, fn protocol.TypeName, request []byte) ([]byte, error) {
		if time.Sleep(15 * time.Millisecond); g.down.Load() && fn.Name != "relay" {
			return nil, errors.New("down")
		}
		return serveTimeline(ctx, fn, request)
	}
	g.lab = newLab(t, setting{
		partitions: 3, module: replaced("  id: app\n", "  id: app\n"+byTime) + timelineModule, topics: timelineTopics,
		change: func(c *Config) { c.Functions = wire.InProcess(serve) },
	}, nil)
	g.all = []*lab{g.lab, g.beside("w2"), g.beside("w3")}
	g.each((*lab).start)
	g.until("each has a partition", func() bool {
		n := 0
		g.each(func(l *lab) {
			if l.owns(0) || l.owns(1) || l.owns(2) {
				n++
			}
		})
		return n == 3
	})
	time.Sleep(time.Second)
	return g
}

func (g *trio) each(do func(*lab)) {
	for _, l := range g.all {
		do(l)
	}
}

const trioOutage = 7 * time.Second

var trioTroubles = map[string]func(*trio){
	"a worker dies":    func(g *trio) { g.all[2].kill() },
	"a worker freezes": func(g *trio) { defer g.all[1].stall()(); time.Sleep(3 * time.Second) },
	"a topic is late":  func(g *trio) { defer g.block("price", 1)(); time.Sleep(trioOutage) },
	"all die, and again in the backlog": func(g *trio) {
		g.each((*lab).killAndWipe)
		time.Sleep(trioOutage)
		g.each((*lab).start)
		g.until("the backlog is begun", func() bool { return g.metric("statefun_worker_records_total", "topic", "app-mailbox") > 0 })
		g.each(func(l *lab) { time.Sleep(60 * time.Millisecond); l.kill(); l.start() })
	},
	"functions fail, and then workers die": func(g *trio) {
		g.down.Store(true)
		time.Sleep(trioOutage)
		g.each((*lab).kill)
		g.down.Store(false)
		g.each((*lab).start)
	},
}

func (g *trio) play(tl *timeline, trouble func(*trio)) {
	tl.client = g.manual
	tl.begin(g.t.Context(), 1, 6, 11)
	time.Sleep(2 * time.Second)
	trouble(g)
	tl.Wait()
	for i := 0; i < 20 && len(tl.differences(g.read("results"))) > 0; i++ {
		time.Sleep(time.Second)
	}
	if found := tl.differences(g.read("results")); len(found) > 0 || len(tl.want) == 0 {
		g.t.Errorf("%d of %d results differ:\n%s", len(found), len(tl.want), strings.Join(found, "\n"))
	}
}

func TestByTimeAnOutageChangesNoResult(t *testing.T) {
	for name, trouble := range trioTroubles {
		virtual.Subtest(t, name, func(t *testing.T) { newTrio(t).play(&timeline{}, trouble) })
	}
}

func TestByTimeWrongClocksKeepTheOrderOfEachPartition(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		newTrio(t).play(&timeline{clock: wrongClock}, trioTroubles["all die, and again in the backlog"])
	})
}

// The last record of the quiet topic waits in the buffer while many windows of others pass it.
func TestByTimeABacklogLargerThanMemoryKeepsItsOrder(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const records = 12_000
		s := newShop(t, byTime+"  limits: {readBudget: 1MiB, recordsPerSource: 1000}\n")
		var next, misplaced atomic.Int64
		s.become(func(_ context.Context, call *callOf, _ *reply) error {
			for _, a := range call.arguments {
				if string(a) != strconv.FormatInt(next.Add(1)-1, 10) {
					misplaced.Add(1)
				}
			}
			return nil
		})
		var backlog []*kgo.Record
		for i := range records {
			at := time.Now().Add(time.Duration(i)*time.Millisecond - time.Hour)
			backlog = append(backlog, &kgo.Record{Topic: "in", Partition: int32(min(i%3, 1)), Key: []byte(idIn(0, 2, 0)), Value: fmt.Append(nil, i), Timestamp: at})
		}
		backlog[records-1].Topic = "pay"
		if err := s.manual.ProduceSync(t.Context(), backlog...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		s.up()
		s.reaches(records, "the processed records are", func() int { return int(next.Load()) })
		if overflow := s.metric("statefun_reorder_overflow_total"); misplaced.Load() > 0 || overflow > 0 {
			t.Errorf("%d records are out of order, and %v have overflowed", misplaced.Load(), overflow)
		}
	})
}

// An older worker passes records on without waiting for any watermark.
func TestByTimeAFullBufferLetsItsEarliestMessagesGo(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, id := newShop(t, byTime+"  limits: {readBudget: 1MiB}\n"), idIn(0, 2, 0)
		s.block("pay", 0)
		s.up()
		for _, word := range []string{"a", "b", "c", "d", "e", "f", "g"} {
			e := protocol.Envelope{Target: functionAt(id), Invocation: protocol.AppendInvocation(nil, nil, command(word+" "+strings.Repeat("x", 400_000)))}
			s.put("app-mailbox", 0, id, string(protocol.AppendEnvelope(nil, e)))
		}
		s.expect(id, "1:a", "2:b")
		if n := s.metric("statefun_reorder_overflow_total"); n != 2 || s.metric("statefun_reorder_buffer_bytes") < 2_000_000 {
			t.Errorf("%v messages count as overflow, or the others do not count", n)
		}
	})
}

func TestByTimeTheFirstSnapshotGoesFirstAndOutputKeepsItsTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l, sold := newTableLab(t, tableModule(byTime)), time.Now().AddDate(0, -3, 0).Truncate(time.Millisecond)
		l.putAt(sold, "in", 0, "A", "sale")
		l.putAt(time.Now().Add(-time.Minute), "prices", 1, "A", "old")
		l.put("prices", 0, "A", "new")
		l.up()
		l.expect("A", "1:old", "2:new", "3:sale")
		if at := l.read("out")[2].Timestamp; !at.Equal(sold) {
			t.Errorf("the output has the time %v, want %v", at, sold)
		}
		time.Sleep(time.Second)
		l.sell(0)()
	})
}

func TestByTimeLiveRecordsDoNotWaitAndABrokenTopicHoldsThemForABoundedTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, byTime+"  timersWait: 3s\n")
		s.up()
		time.Sleep(time.Second)
		began := time.Now()
		if waited := s.order("A").Add(-toPay).Sub(began); waited > 10*time.Millisecond {
			t.Errorf("a live record has waited for %v", waited)
		}
		s.block("pay", 0)
		time.Sleep(time.Second)
		s.order("B")
		if !s.isHindered(control.HindranceTimersOvertake, "topic pay partition 0") {
			t.Errorf("the end of the wait is not shown: %v", s.hindrances())
		}
	})
}

func TestByTimeOnlyATimelyRecordCancelsADeadline(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, ordered := newShop(t, byTime), time.Now().Add(-time.Hour)
		for i, id := range []string{"timely", "late"} {
			s.putAt(ordered, "in", 0, id, "order token")
			s.putAt(ordered.Add(toPay+time.Duration(2*i-1)*time.Second), "pay", 1, id, "cancel token")
		}
		s.up()
		s.expect("late", "1:order", "2:due", "3:cancel")
		s.expect("timely", "1:order", "2:cancel")
	})
}

func TestByTimeADeadlineWaitsAlongChainsAndCycles(t *testing.T) {
	ways := map[string][3]string{ // what the topics pay and other reach, and the payment in other
		"chain":   {"", "test/h, test/f", "to h x to f A pay"},
		"cycle":   {"test/g", "test/f", "to f A pay"},
		"own ids": {"test/f", "test/f", "to f x to f A pay"},
	}
	for name, way := range ways {
		virtual.Subtest(t, name, func(t *testing.T) {
			s, ordered := &shop{}, time.Now().Add(-time.Hour)
			text := strings.NewReplacer("topic: pay,", "topic: pay, reaches: ["+way[0]+"],", "topic: other,", "topic: other, reaches: ["+way[1]+"],").Replace(shopModule(byTime))
			s.lab = newLab(t, setting{module: text, topics: []string{"pay", "other"}}, s.serve)
			s.putAt(ordered, "in", 0, "A", "order")
			s.putAt(ordered.Add(time.Second), "other", 1, "till", way[2])
			s.up()
			s.expect("A", "1:order", "2:pay", "3:due")
		})
	}
}

func TestByTimeATimerWithoutADelayStarvesNoRecord(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var ended atomic.Bool
		s := newShop(t, byTime)
		s.become(func(_ context.Context, call *callOf, r *reply) error {
			time.Sleep(20 * time.Millisecond)
			for _, a := range call.arguments {
				if ended.CompareAndSwap(false, string(a) == "end") {
					r.delay(call.target, "again", 0, "")
				}
			}
			return nil
		})
		s.putAt(time.Now().Add(-3*time.Second), "in", 0, "A", "begin")
		s.put("in", 0, "A", "end")
		s.up()
		s.until("the second record is processed", ended.Load)
	})
}

// The topic pay holds the watermark of f, so the first message waits in the buffer while the module changes.
func TestByTimeANewModuleKeepsTheOrderOfEachSender(t *testing.T) {
	const direct, both = "topic: other, valueType: test/command, targets: [test/f]", "topic: other, valueType: test/command, targets: [test/f, test/h]"
	const undeclared = "topic: other, valueType: test/command, targets: [test/g]"
	changes := map[string][2]string{
		"a target goes": {both, direct}, "a target comes": {direct, both}, "a way goes": {undeclared + ", reaches: [test/f]", undeclared},
		"a way comes": {undeclared, undeclared + ", reaches: [test/f]"},
	}
	for name, change := range changes {
		for _, how := range []string{"reload", "restart", "reload and restart"} {
			virtual.Subtest(t, name+" with a "+how, func(t *testing.T) {
				text, id := strings.Replace(shopModule(byTime), undeclared, change[0], 1), idIn(0, 2, 0)
				l := newLab(t, setting{module: text, topics: []string{"pay", "other"}}, passOnToF)
				file, unblock := newModuleFile(l, at(l.serve(), text)), l.block("pay", 0)
				l.up()
				l.put("other", 0, id, "a")
				time.Sleep(2 * time.Second)
				if how == "restart" {
					l.kill()
					file.write(strings.Replace(file.text, change[0], change[1], 1))
				} else {
					file.change(change[0], change[1])
				}
				l.put("other", 0, id, "b")
				time.Sleep(2 * time.Second)
				if how == "reload and restart" {
					l.kill()
				}
				if how != "reload" {
					l.up()
				}
				unblock()
				l.expect(id, "1:a", "2:b")
			})
		}
	}
}

// passOnToF lets g send its messages to f, which echoes them.
func passOnToF(ctx context.Context, call *callOf, r *reply) error {
	switch call.target.Type.Name {
	case "f":
		return echo(ctx, call, r)
	case "g":
		for _, a := range call.arguments {
			r.send(functionAt(call.target.ID), string(a))
		}
	}
	return nil
}

func TestByTimeAReloadCannotEndTheOrder(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{}, echo)
		file := newModuleFile(l, replaced("  topics:\n", byTime+"  topics:\n")) // in the ingress, as generated modules have it
		l.up()
		file.write(strings.Replace(file.text, byTime, "", 1))
		if done := file.reload(l); done.Applied || !strings.Contains(fmt.Sprint(done), "let the backlog drain") {
			t.Errorf("%+v", done)
		}
	})
}

func TestByTimeOperatorsSeeWhatWaitsForTheWatermark(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, byTime)
		s.up()
		due := s.order("A")
		s.block("pay", 0)
		time.Sleep(toPay + time.Second)
		s.putFor("A", "x")
		s.until("the buffered record is counted", func() bool {
			functions, _ := s.worker.Control().Functions(t.Context())
			return slices.ContainsFunc(functions, func(f control.Function) bool { return f.WaitingInputs == 1 && f.OldestInput != nil })
		})
		waiting, err := s.worker.Control().Backlog(t.Context())
		if err != nil || waiting.DueTimer == nil || waiting.DueTimer.After(due) {
			t.Errorf("the oldest due timer is %v, want %v: %v", waiting.DueTimer, due, err)
		}
	})
}
