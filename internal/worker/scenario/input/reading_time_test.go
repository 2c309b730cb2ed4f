package input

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
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

func newTrio(t *testing.T) *lab.Trio {
	g := &lab.Trio{}
	serve := func(ctx context.Context, fn protocol.TypeName, request []byte) ([]byte, error) {
		if time.Sleep(15 * time.Millisecond); g.Down.Load() && fn.Name != "relay" {
			return nil, errors.New("down")
		}
		return lab.ServeTimeline(ctx, fn, request)
	}
	g.Lab = lab.New(t, lab.Setting{
		Partitions: 3, Module: lab.Replaced("  id: app\n", "  id: app\n"+lab.ByTime) + lab.TimelineModule, Topics: lab.TimelineTopics,
		Change: func(c *worker.Config) { c.Functions = wire.InProcess(serve) },
	}, nil)
	g.All = []*lab.Lab{g.Lab, g.Beside("w2"), g.Beside("w3")}
	g.Each((*lab.Lab).Start)
	g.Until("each has a partition", func() bool {
		n := 0
		g.Each(func(l *lab.Lab) {
			if l.Owns(0) || l.Owns(1) || l.Owns(2) {
				n++
			}
		})
		return n == 3
	})
	time.Sleep(time.Second)
	return g
}

const trioOutage = 7 * time.Second

var trioTroubles = map[string]func(*lab.Trio){
	"a worker dies":    func(g *lab.Trio) { g.All[2].Kill() },
	"a worker freezes": func(g *lab.Trio) { defer g.All[1].Stall()(); time.Sleep(3 * time.Second) },
	"a topic is late":  func(g *lab.Trio) { defer g.Block("price", 1)(); time.Sleep(trioOutage) },
	"all die, and again in the backlog": func(g *lab.Trio) {
		g.Each((*lab.Lab).KillAndWipe)
		time.Sleep(trioOutage)
		g.Each((*lab.Lab).Start)
		g.Until("the backlog is begun", func() bool { return g.Metric("statefun_worker_records_total", "topic", "app-mailbox") > 0 })
		g.Each(func(l *lab.Lab) { time.Sleep(60 * time.Millisecond); l.Kill(); l.Start() })
	},
	"functions fail, and then workers die": func(g *lab.Trio) {
		g.Down.Store(true)
		time.Sleep(trioOutage)
		g.Each((*lab.Lab).Kill)
		g.Down.Store(false)
		g.Each((*lab.Lab).Start)
	},
}

func TestByTimeAnOutageChangesNoResult(t *testing.T) {
	for name, trouble := range trioTroubles {
		virtual.Subtest(t, name, func(t *testing.T) { newTrio(t).Play(&lab.Timeline{}, trouble) })
	}
}

func TestByTimeWrongClocksKeepTheOrderOfEachPartition(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		newTrio(t).Play(&lab.Timeline{Clock: lab.WrongClock}, trioTroubles["all die, and again in the backlog"])
	})
}

// The last record of the quiet topic waits in the buffer while many windows of others pass it.
func TestByTimeABacklogLargerThanMemoryKeepsItsOrder(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const records = 12_000
		s := lab.NewShop(t, lab.ByTime+"  limits: {readBudget: 1MiB, recordsPerSource: 1000}\n")
		var next, misplaced atomic.Int64
		s.Become(func(_ context.Context, call *lab.Call, _ *lab.Reply) error {
			for _, a := range call.Arguments {
				if string(a) != strconv.FormatInt(next.Add(1)-1, 10) {
					misplaced.Add(1)
				}
			}
			return nil
		})
		var backlog []*kgo.Record
		for i := range records {
			at := time.Now().Add(time.Duration(i)*time.Millisecond - time.Hour)
			backlog = append(backlog, &kgo.Record{Topic: "in", Partition: int32(min(i%3, 1)), Key: []byte(lab.IDIn(0, 2, 0)), Value: fmt.Append(nil, i), Timestamp: at})
		}
		backlog[records-1].Topic = "pay"
		if err := s.Manual.ProduceSync(t.Context(), backlog...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		s.Up()
		s.Reaches(records, "the processed records are", func() int { return int(next.Load()) })
		if overflow := s.Metric("statefun_reorder_overflow_total"); misplaced.Load() > 0 || overflow > 0 {
			t.Errorf("%d records are out of order, and %v have overflowed", misplaced.Load(), overflow)
		}
	})
}

// An older worker passes records on without waiting for any watermark.
func TestByTimeAFullBufferMovesItsEarliestMessagesToDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, id := lab.NewShop(t, lab.ByTime+"  limits: {readBudget: 1MiB}\n"), lab.IDIn(0, 2, 0)
		unblock := s.Block("pay", 0)
		s.Up()
		for _, word := range []string{"a", "b", "c", "d", "e", "f", "g"} {
			e := protocol.Envelope{Target: lab.FunctionAt(id), Invocation: protocol.AppendInvocation(nil, nil, lab.Command(word+" "+strings.Repeat("x", 400_000)))}
			s.Put("app-mailbox", 0, id, string(protocol.AppendEnvelope(nil, e)))
		}
		if time.Sleep(5 * time.Second); len(s.Outputs()[id]) > 0 {
			t.Errorf("%v have come before their time", s.Outputs()[id])
		}
		if n := s.Metric("statefun_reorder_overflow_total"); n != 2 || s.Metric("statefun_reorder_buffer_bytes") < 2_000_000 {
			t.Errorf("%v messages count as overflow, or the others do not count", n)
		}
		unblock()
		s.Expect(id, "1:a", "2:b", "3:c", "4:d", "5:e", "6:f", "7:g")
	})
}

func TestByTimeTheFirstSnapshotGoesFirstAndOutputKeepsItsTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l, sold := lab.NewTableLab(t, lab.TableModule(lab.ByTime)), time.Now().AddDate(0, -3, 0).Truncate(time.Millisecond)
		putAt(l, sold, "in", 0, "A", "sale")
		putAt(l, time.Now().Add(-time.Minute), "prices", 1, "A", "old")
		l.Put("prices", 0, "A", "new")
		l.Up()
		l.Expect("A", "1:old", "2:new", "3:sale")
		if at := l.Read("out")[2].Timestamp; !at.Equal(sold) {
			t.Errorf("the output has the time %v, want %v", at, sold)
		}
		time.Sleep(time.Second)
		sell(l, 0)()
	})
}

func TestByTimeLiveRecordsDoNotWaitAndABrokenTopicHoldsThemForABoundedTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, lab.ByTime+"  timersWait: 3s\n")
		s.Up()
		time.Sleep(time.Second)
		began := time.Now()
		if waited := s.Order("A").Add(-lab.ToPay).Sub(began); waited > 10*time.Millisecond {
			t.Errorf("a live record has waited for %v", waited)
		}
		s.Block("pay", 0)
		time.Sleep(time.Second)
		s.Order("B")
		if !s.IsHindered(control.HindranceTimersOvertake, "topic pay partition 0") {
			t.Errorf("the end of the wait is not shown: %v", s.Hindrances())
		}
	})
}

func TestByTimeOnlyATimelyRecordCancelsADeadline(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, ordered := lab.NewShop(t, lab.ByTime), time.Now().Add(-time.Hour)
		for i, id := range []string{"timely", "late"} {
			putAt(s.Lab, ordered, "in", 0, id, "order token")
			putAt(s.Lab, ordered.Add(lab.ToPay+time.Duration(2*i-1)*time.Second), "pay", 1, id, "cancel token")
		}
		s.Up()
		s.Expect("late", "1:order", "2:due", "3:cancel")
		s.Expect("timely", "1:order", "2:cancel")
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
			s, ordered := &lab.Shop{}, time.Now().Add(-time.Hour)
			text := strings.NewReplacer("topic: pay,", "topic: pay, reaches: ["+way[0]+"],", "topic: other,", "topic: other, reaches: ["+way[1]+"],").Replace(lab.ShopModule(lab.ByTime))
			s.Lab = lab.New(t, lab.Setting{Module: text, Topics: []string{"pay", "other"}}, s.Serve)
			putAt(s.Lab, ordered, "in", 0, "A", "order")
			putAt(s.Lab, ordered.Add(time.Second), "other", 1, "till", way[2])
			s.Up()
			s.Expect("A", "1:order", "2:pay", "3:due")
		})
	}
}

func TestByTimeATimerWithoutADelayStarvesNoRecord(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var ended atomic.Bool
		s := lab.NewShop(t, lab.ByTime)
		s.Become(func(_ context.Context, call *lab.Call, r *lab.Reply) error {
			time.Sleep(20 * time.Millisecond)
			for _, a := range call.Arguments {
				if ended.CompareAndSwap(false, string(a) == "end") {
					r.Delay(call.Target, "again", 0, "")
				}
			}
			return nil
		})
		putAt(s.Lab, time.Now().Add(-3*time.Second), "in", 0, "A", "begin")
		s.Put("in", 0, "A", "end")
		s.Up()
		s.Until("the second record is processed", ended.Load)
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
				text, id := strings.Replace(lab.ShopModule(lab.ByTime), undeclared, change[0], 1), lab.IDIn(0, 2, 0)
				l := lab.New(t, lab.Setting{Module: text, Topics: []string{"pay", "other"}}, passOnToF)
				file, unblock := lab.NewModuleFile(l, lab.At(l.Serve(), text)), l.Block("pay", 0)
				l.Up()
				l.Put("other", 0, id, "a")
				time.Sleep(2 * time.Second)
				if how == "restart" {
					l.Kill()
					file.Write(strings.Replace(file.Text, change[0], change[1], 1))
				} else {
					file.Change(change[0], change[1])
				}
				l.Put("other", 0, id, "b")
				time.Sleep(2 * time.Second)
				if how == "reload and restart" {
					l.Kill()
				}
				if how != "reload" {
					l.Up()
				}
				unblock()
				l.Expect(id, "1:a", "2:b")
			})
		}
	}
}

// passOnToF lets g send its messages to f, which echoes them.
func passOnToF(ctx context.Context, call *lab.Call, r *lab.Reply) error {
	switch call.Target.Type.Name {
	case "f":
		return lab.Echo(ctx, call, r)
	case "g":
		for _, a := range call.Arguments {
			r.Send(lab.FunctionAt(call.Target.ID), string(a))
		}
	}
	return nil
}

func TestByTimeAReloadCannotEndTheOrder(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, lab.Setting{}, lab.Echo)
		file := lab.NewModuleFile(l, lab.Replaced("  topics:\n", lab.ByTime+"  topics:\n")) // in the ingress, as generated modules have it
		l.Up()
		file.Write(strings.Replace(file.Text, lab.ByTime, "", 1))
		if done := file.Reload(l); done.Applied || !strings.Contains(fmt.Sprint(done), "let the backlog drain") {
			t.Errorf("%+v", done)
		}
	})
}

func TestByTimeOperatorsSeeWhatWaitsForTheWatermark(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, lab.ByTime)
		s.Up()
		due := s.Order("A")
		s.Block("pay", 0)
		time.Sleep(lab.ToPay + time.Second)
		lab.PutFor(s.Lab, "A", "x")
		s.Until("the buffered record is counted", func() bool {
			functions, _ := s.Worker.Control().Functions(t.Context())
			return slices.ContainsFunc(functions, func(f control.Function) bool { return f.WaitingInputs == 1 && f.OldestInput != nil })
		})
		waiting, err := s.Worker.Control().Backlog(t.Context())
		if err != nil || waiting.DueTimer == nil || waiting.DueTimer.After(due) {
			t.Errorf("the oldest due timer is %v, want %v: %v", waiting.DueTimer, due, err)
		}
	})
}
