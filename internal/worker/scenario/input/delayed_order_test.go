package input

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/durations"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAPaymentComesBeforeItsDeadlineAfterAnOutage(t *testing.T) {
	outages := map[string]func(*lab.Shop) (end func()){
		"stop":   func(s *lab.Shop) func() { _ = s.Stop(); return s.Up },
		"wipe":   func(s *lab.Shop) func() { s.KillAndWipe(); return s.Up },
		"freeze": func(s *lab.Shop) func() { return s.Stall() },
		"network": func(s *lab.Shop) func() {
			s.Network.Freeze()
			return s.Network.Thaw
		},
	}
	for name, begin := range outages {
		virtual.Subtest(t, name, func(t *testing.T) {
			s := lab.NewShop(t, "  timersWait: 3s\n")
			s.Up()
			paid, crossed, mailed, unpaid := lab.IDIn(0, 2, 0), lab.IDIn(0, 2, 1), lab.IDIn(1, 2, 0), lab.IDIn(1, 2, 1)
			for _, id := range []string{paid, crossed, mailed, unpaid} {
				s.Order(id)
			}
			end := begin(s)
			s.Pay(paid)
			s.Put("pay", 1, crossed, "pay")
			s.Mail(1, mailed, "pay")
			time.Sleep(4 * lab.ToPay)
			end()
			for _, id := range []string{paid, crossed, mailed} {
				s.Expect(id, "1:order", "2:pay", "3:due")
			}
			s.Expect(unpaid, "1:order", "2:due")
		})
	}
}

func TestTimersWaitOfZeroFiresByTheClock(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, "  timersWait: 0s\n")
		s.Up()
		s.Block("pay", 0)
		if late := s.Lateness("A", s.Order("A")); late > 10*time.Millisecond {
			t.Errorf("the deadline is %v late", late)
		}
	})
}

func TestADeadlineWaitsForTheRecordsOfAnotherWorker(t *testing.T) {
	for _, trouble := range []string{"behind", "dead"} {
		virtual.Subtest(t, trouble, func(t *testing.T) {
			s := lab.NewShop(t, "")
			s.Up()
			w2, near, far := s.Second()
			id := lab.IDIn(near, 2, 0)
			s.Order(id)
			time.Sleep(lab.ToPay - time.Second)
			end := func() {}
			if trouble == "dead" {
				w2.Stall()
			} else {
				end = s.Block("pay", far)
			}
			s.Put("pay", far, id, "pay")
			time.Sleep(lab.ToPay)
			end()
			s.Expect(id, "1:order", "2:pay", "3:due")
		})
	}
}

func TestADeadlineWaitsForAnotherCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, s := lab.NewAway(t), &lab.Shop{}
		s.Lab = lab.TwoClusters(t, a, lab.AwayModule(a.Address(), "", "startupPosition: {type: earliest}"), "", s.Serve)
		s.Up()
		_, near, far := s.Second()
		id := lab.IDIn(near, 2, 0)
		s.Order(id)
		a.CutOff()
		a.Put("in", far, id, "pay")
		time.Sleep(lab.ToPay + time.Second)
		a.Come()
		s.Expect(id, "1:order", "2:pay", "3:due")
	})
}

// The sender has seen that the payment was read. Then its receiver dies, and the next owner gets the mailbox first.
func TestADeadlineFromAnotherWorkerStaysBehindARecordThatIsReadAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, "")
		s.Up()
		w2, near, far := s.Second()
		id := lab.IDIn(far, 2, 0)
		w2.Become(lab.NewGate(id).Behind(s.Serve))
		lab.PutFor(s.Lab, lab.IDIn(near, 2, 0), "remind "+id)
		s.Pay(id)
		time.Sleep(lab.ToPay - time.Second)
		w2.Kill()
		denied := s.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "pay", Err: kerr.TopicAuthorizationFailed, Count: -1})
		s.Until("the deadline is read from the mailbox", func() bool { return s.Metric("statefun_worker_records_total", "topic", "app-mailbox") == 1 })
		time.Sleep(time.Second)
		denied.Remove()
		s.Expect(id, "1:pay", "2:due")
	})
}

func TestTimersArePunctualBesideSlowCallsAndTheBacklogOfAnotherFunction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, "")
		s.Up()
		_, near, far := s.Second()
		s.Block("other", near)
		s.Put("other", near, lab.IDIn(near, 2, 1), "order")
		id := lab.IDIn(near, 2, 0)
		due := s.Order(id)
		lab.PutFor(s.Lab, lab.IDIn(far, 2, 0), "slow")
		lab.PutFor(s.Lab, lab.IDIn(near, 2, 2), "slow")
		for time.Now().Before(due.Add(time.Second)) {
			s.Put("pay", near, lab.IDIn(far, 2, 0), "fill")
			s.Put("pay", far, lab.IDIn(far, 2, 0), "fill")
			time.Sleep(70 * time.Millisecond)
		}
		if late := s.Lateness(id, due); late > 10*time.Millisecond {
			t.Errorf("the deadline is %v late", late)
		}
	})
}

func TestAWindowOfThePastStaysOpenForTheBacklogWhateverItsTimestamps(t *testing.T) {
	for _, skew := range []time.Duration{0, 24 * time.Hour, -365 * 24 * time.Hour} {
		virtual.Subtest(t, fmt.Sprint(skew), func(t *testing.T) {
			s, id := lab.NewShop(t, ""), lab.IDIn(0, 2, 0)
			s.Up()
			s.Lateness("earlier", s.Order("earlier")) // the horizon is far beyond the window's date
			time.Sleep(time.Second)
			unblock := s.Block("pay", 0)
			for _, r := range []*kgo.Record{{Topic: "pay", Value: []byte("last")}, {Topic: "in", Value: []byte("window")}} {
				r.Key, r.Timestamp = []byte(id), time.Now().Add(skew)
				if err := s.Manual.ProduceSync(t.Context(), r).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(lab.ToPay)
			unblock()
			s.Expect(id, "1:window", "2:last", "3:due")
		})
	}
}

func TestTimersFireInABacklogThatNeverEnds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, "")
		s.Up()
		due := s.Order("A")
		unblock := s.Block("pay", 0)
		for i := 0; time.Now().Before(due.Add(lab.ToPay)); i++ { // one of the two topics is always behind
			time.Sleep(time.Second)
			next := s.Block([]string{"in", "pay"}[i%2], 0)
			unblock()
			unblock = next
			s.Put("in", 1, "B", "window")
		}
		if late := s.Lateness("A", due); late > 2*time.Second {
			t.Errorf("the deadline is %v late, with a lag of a second", late)
		}
	})
}

func TestABrokenTopicHoldsTimersForAStatedTimersWait(t *testing.T) {
	breaks := map[string]func(*lab.Shop) (mend func()){
		"unread":    func(s *lab.Shop) func() { return s.Block("pay", 0) },
		"no leader": func(s *lab.Shop) func() { return s.WithoutLeader("pay").Remove },
	}
	for name, breakTopic := range breaks {
		virtual.Subtest(t, name, func(t *testing.T) {
			s := lab.NewShop(t, "  timersWait: 1min\n")
			s.Up()
			due, mend := s.Order("A"), breakTopic(s)
			time.Sleep(lab.ToPay + 55*time.Second)
			if !s.IsHindered(control.HindranceTimersWait, "topic pay partition 0") || s.Metric("statefun_timers_waiting_seconds") < 50 {
				t.Errorf("the wait is not shown: %v", s.Hindrances())
			}
			if s.IsHindered(control.HindranceTimersWait, "earlier records") != (name == "unread") {
				t.Errorf("the wait has the wrong cause: %v", s.Hindrances())
			}
			if late := s.Lateness("A", due); late < 59*time.Second || late > 61*time.Second {
				t.Errorf("the deadline is %v late, want a minute", late)
			}
			if late := s.Lateness("B", s.Order("B")); late > 10*time.Millisecond {
				t.Errorf("the next deadline is %v late", late)
			}
			if !s.IsHindered(control.HindranceTimersOvertake, "topic pay partition 0") || s.Metric("statefun_timers_ignored_partitions") == 0 {
				t.Errorf("the end of the wait is not shown: %v", s.Hindrances())
			}
			mend()
			s.Until("timers wait again", func() bool { return s.Metric("statefun_timers_ignored_partitions") == 0 })
		})
	}
}

func TestWithoutTimersWaitABrokenTopicHoldsTimersUntilItIsMended(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		s := lab.NewShop(t, order)
		s.Up()
		s.Order("A")
		mend := s.Block("pay", router.Partition("A", 2))
		s.Pay("A")
		time.Sleep(2 * durations.TimersPace)
		mend()
		s.Expect("A", "1:order", "2:pay", "3:due")
	})
}

// The topic stands still for much longer than timersWait, but nothing is wrong with it.
func TestADeadlineWaitsForATopicThatItsFunctionHoldsUp(t *testing.T) {
	for _, whose := range []string{"own", "another worker's"} {
		virtual.Subtest(t, whose, func(t *testing.T) {
			s := lab.NewShop(t, "  timersWait: 4s\n  limits: {readBudget: 1MiB, pending: 1MiB}\n")
			s.Up()
			from, to := int32(0), int32(0)
			owner := s.Lab
			if whose != "own" {
				owner, to, from = s.Second()
			}
			id, filled := lab.IDIn(to, 2, 0), lab.IDIn(from, 2, 1)
			s.Order(id)
			owner.Operator(filled, control.Change{Action: control.ActionPause})
			s.PutMany("pay", from, 500, func(int) (string, string) { return filled, "fill " + strings.Repeat("x", 10_000) })
			s.Put("pay", from, id, "pay")
			time.Sleep(4 * lab.ToPay)
			s.Expect(id, "1:order")
			owner.Operator(filled, control.Change{Action: control.ActionResume})
			s.Expect(id, "1:order", "2:pay", "3:due")
		})
	}
}

func TestAnEarlierRecordCancelsItsDeadlineAfterAnOutageOfTheFunction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, "")
		var down atomic.Bool
		s.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			if down.Load() {
				return errors.New("down")
			}
			return s.Serve(ctx, call, r)
		})
		s.Up()
		next := map[string]string{"cancels": "cancel token", "keeps": "pay", "reuses": "order token"}
		for id := range next {
			lab.PutFor(s.Lab, id, "order token")
			s.Expect(id, "1:order")
		}
		down.Store(true)
		for id, value := range next {
			lab.PutFor(s.Lab, id, value)
		}
		time.Sleep(lab.ToPay + time.Second)
		down.Store(false)
		time.Sleep(time.Minute)
		s.Expect("cancels", "1:order", "2:cancel")
		s.Expect("keeps", "1:order", "2:pay", "3:due")
		s.Expect("reuses", "1:order", "2:order", "3:due", "4:due")
	})
}

func TestADeadlineWaitsForAPaymentThatGoesThroughOtherFunctions(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		virtual.Subtest(t, fmt.Sprint(workers), func(t *testing.T) {
			s := lab.NewShop(t, "  timersWaitFor: application\n")
			s.Up()
			if workers == 2 {
				s.Second()
			}
			id := lab.IDIn(0, 2, 0)
			s.Order(id)
			unblock := s.Block("other", 0)
			s.Put("other", 0, lab.IDIn(1, 2, 0), fmt.Sprintf("to h %s to i %s to f %s pay", lab.IDIn(0, 2, 1), lab.IDIn(1, 2, 1), id))
			time.Sleep(2 * lab.ToPay)
			unblock()
			s.Expect(id, "1:order", "2:pay", "3:due")
			if late := s.Lateness("next", s.Order("next")); late > 10*time.Millisecond {
				t.Errorf("the next deadline is %v late", late)
			}
		})
	}
}

func TestAPausedAddressHoldsTheTimersOfTheApplicationForABoundedTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, "  timersWaitFor: application\n  timersWait: 7s\n")
		s.Up()
		s.Operator("stuck", control.Change{Action: control.ActionPause})
		lab.PutFor(s.Lab, "stuck", "x")
		if late := s.Lateness("A", s.Order("A")); late < time.Second || !s.IsHindered(control.HindranceTimersOvertake, "1 of the addresses") {
			t.Errorf("the deadline is %v late, with %v", late, s.Hindrances())
		}
		s.Operator("stuck", control.Change{Action: control.ActionResume})
		s.Until("timers wait again", func() bool { return s.Metric("statefun_timers_ignored_partitions") == 0 })
	})
}

func TestADeadlineWaitsBrieflyForANewPartition(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, "")
		s.Up()
		due := s.Order("A")
		lab.GrowTo(s.Lab, "pay", 3)
		s.Put("pay", 2, "A", "pay")
		if late := s.Lateness("A", due); late > time.Second {
			t.Errorf("the deadline is %v late", late)
		}
		s.Expect("A", "1:order", "2:pay", "3:due")
	})
}

func TestFunctionsShareTheirLooksAndNoneIsMadeWithoutATimer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, "")
		s.Up()
		var shared, single atomic.Int64
		var last kmsg.Request // the broker asks once for each partition of a request
		s.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Count: -1, Observe: true, When: func(r kmsg.Request) bool {
			topics := map[string]bool{}
			for _, topic := range r.(*kmsg.ListOffsetsRequest).Topics {
				topics[topic.Topic] = true
			}
			switch {
			case r == last:
			case topics["app-mailbox"] && topics["pay"] && topics["other"]:
				shared.Add(1)
			case topics["app-mailbox"] && (topics["pay"] || topics["other"]):
				single.Add(1)
			}
			last = r
			return false
		}})
		for range 40 {
			s.Put("in", 0, lab.IDIn(0, 2, 0), "order")
			s.Put("other", 1, lab.IDIn(1, 2, 0), "order")
			time.Sleep(70 * time.Millisecond)
		}
		if n := shared.Load() + single.Load(); n > 2 { // the worker also lists the ends for its metric of lag
			t.Errorf("%d looks before a timer is near", n)
		}
		time.Sleep(lab.ToPay)
		if shared.Load() < 40 || single.Load() > 4 {
			t.Errorf("%d looks are shared, and %d are not", shared.Load(), single.Load())
		}
	})
}

func TestAFunctionInTroubleIsNotWaitedForAgainWithEachNewAddress(t *testing.T) {
	for _, trouble := range []string{"hangs", "fails for some"} {
		virtual.Subtest(t, trouble, func(t *testing.T) {
			s := lab.NewShop(t, "  timersWaitFor: application\n  timersWait: 3s\n")
			s.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
				if call.Target.Type.Name == "g" && trouble == "hangs" {
					<-ctx.Done()
				}
				if string(call.Arguments[0]) == "bad" {
					return errors.New("bad")
				}
				return s.Serve(ctx, call, r)
			})
			s.Up()
			due := s.Order("A")
			for i := 0; time.Now().Before(due); i++ {
				s.Put("other", 0, fmt.Sprint(i), []string{"bad", "fill", "fill", "fill"}[i%4])
				time.Sleep(100 * time.Millisecond)
			}
			if late := s.Lateness("A", due); late > 500*time.Millisecond {
				t.Errorf("the deadline is %v late", late)
			}
			s.Kill()
		})
	}
}

func TestTheBacklogOfAnotherFunctionInTheMailboxHoldsOnlyWhatLiesBehindIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, open := lab.NewShop(t, "  limits: {readBudget: 1MiB}\n"), make(chan struct{})
		s.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			if call.Target.Type.Name != "g" {
				return s.Serve(ctx, call, r)
			}
			select {
			case <-open:
			case <-ctx.Done():
			}
			return nil
		})
		s.Up()
		free, behind := lab.IDIn(0, 2, 0), lab.IDIn(0, 2, 1)
		due := s.Order(free)
		time.Sleep(2 * time.Second)
		s.Order(behind)
		for i, put := 0, 0; put < 300; i++ { // long ids stay in memory, so the mailbox is not read on
			to := protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "g"}, ID: fmt.Sprint(i, strings.Repeat("x", 30_000))}
			if router.Partition(to.ID, 2) == 0 {
				_, value := router.Encode(protocol.Envelope{Target: to, Invocation: protocol.AppendInvocation(nil, nil, lab.Command("fill"))})
				s.Put("app-mailbox", 0, "", string(value))
				put++
			}
		}
		if late := s.Lateness(free, due); late > 10*time.Millisecond {
			t.Errorf("the deadline is %v late", late)
		}
		s.Mail(0, behind, "pay")
		time.Sleep(lab.ToPay)
		s.Expect(behind, "1:order")
		close(open)
		s.Expect(behind, "1:order", "2:pay", "3:due")
	})
}
