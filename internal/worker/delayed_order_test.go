package worker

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
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAPaymentComesBeforeItsDeadlineAfterAnOutage(t *testing.T) {
	outages := map[string]func(*shop) (end func()){
		"stop":   func(s *shop) func() { _ = s.stop(); return s.up },
		"wipe":   func(s *shop) func() { s.killAndWipe(); return s.up },
		"freeze": func(s *shop) func() { return s.stall() },
		"network": func(s *shop) func() {
			s.network.freeze()
			return s.network.thaw
		},
	}
	for name, begin := range outages {
		virtual.Subtest(t, name, func(t *testing.T) {
			s := newShop(t, "  timersWait: 3s\n")
			s.up()
			paid, crossed, mailed, unpaid := idIn(0, 2, 0), idIn(0, 2, 1), idIn(1, 2, 0), idIn(1, 2, 1)
			for _, id := range []string{paid, crossed, mailed, unpaid} {
				s.order(id)
			}
			end := begin(s)
			s.pay(paid)
			s.put("pay", 1, crossed, "pay")
			s.mail(1, mailed, "pay")
			time.Sleep(4 * toPay)
			end()
			for _, id := range []string{paid, crossed, mailed} {
				s.expect(id, "1:order", "2:pay", "3:due")
			}
			s.expect(unpaid, "1:order", "2:due")
		})
	}
}

func TestTimersWaitOfZeroFiresByTheClock(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "  timersWait: 0s\n")
		s.up()
		s.block("pay", 0)
		if late := s.lateness("A", s.order("A")); late > 10*time.Millisecond {
			t.Errorf("the deadline is %v late", late)
		}
	})
}

func TestADeadlineWaitsForTheRecordsOfAnotherWorker(t *testing.T) {
	for _, trouble := range []string{"behind", "dead"} {
		virtual.Subtest(t, trouble, func(t *testing.T) {
			s := newShop(t, "")
			s.up()
			w2, near, far := s.second()
			id := idIn(near, 2, 0)
			s.order(id)
			time.Sleep(toPay - time.Second)
			end := func() {}
			if trouble == "dead" {
				w2.stall()
			} else {
				end = s.block("pay", far)
			}
			s.put("pay", far, id, "pay")
			time.Sleep(toPay)
			end()
			s.expect(id, "1:order", "2:pay", "3:due")
		})
	}
}

func TestADeadlineWaitsForAnotherCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, s := newAway(t), &shop{}
		s.lab = twoClusters(t, a, awayModule(a.address(), "", "startupPosition: {type: earliest}"), "", s.serve)
		s.up()
		_, near, far := s.second()
		id := idIn(near, 2, 0)
		s.order(id)
		a.cutOff()
		a.put("in", far, id, "pay")
		time.Sleep(toPay + time.Second)
		a.come()
		s.expect(id, "1:order", "2:pay", "3:due")
	})
}

// The sender has seen that the payment was read. Then its receiver dies, and the next owner gets the mailbox first.
func TestADeadlineFromAnotherWorkerStaysBehindARecordThatIsReadAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "")
		s.up()
		w2, near, far := s.second()
		id := idIn(far, 2, 0)
		w2.become(newGate(id).behind(s.serve))
		s.putFor(idIn(near, 2, 0), "remind "+id)
		s.pay(id)
		time.Sleep(toPay - time.Second)
		w2.kill()
		denied := s.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "pay", Err: kerr.TopicAuthorizationFailed, Count: -1})
		s.until("the deadline is read from the mailbox", func() bool { return s.metric("statefun_worker_records_total", "topic", "app-mailbox") == 1 })
		time.Sleep(time.Second)
		denied.Remove()
		s.expect(id, "1:pay", "2:due")
	})
}

func TestTimersArePunctualBesideSlowCallsAndTheBacklogOfAnotherFunction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "")
		s.up()
		_, near, far := s.second()
		s.block("other", near)
		s.put("other", near, idIn(near, 2, 1), "order")
		id := idIn(near, 2, 0)
		due := s.order(id)
		s.putFor(idIn(far, 2, 0), "slow")
		s.putFor(idIn(near, 2, 2), "slow")
		for time.Now().Before(due.Add(time.Second)) {
			s.put("pay", near, idIn(far, 2, 0), "fill")
			s.put("pay", far, idIn(far, 2, 0), "fill")
			time.Sleep(70 * time.Millisecond)
		}
		if late := s.lateness(id, due); late > 10*time.Millisecond {
			t.Errorf("the deadline is %v late", late)
		}
	})
}

func TestAWindowOfThePastStaysOpenForTheBacklogWhateverItsTimestamps(t *testing.T) {
	for _, skew := range []time.Duration{0, 24 * time.Hour, -365 * 24 * time.Hour} {
		virtual.Subtest(t, fmt.Sprint(skew), func(t *testing.T) {
			s, id := newShop(t, ""), idIn(0, 2, 0)
			s.up()
			s.lateness("earlier", s.order("earlier")) // the horizon is far beyond the window's date
			time.Sleep(time.Second)
			unblock := s.block("pay", 0)
			for _, r := range []*kgo.Record{{Topic: "pay", Value: []byte("last")}, {Topic: "in", Value: []byte("window")}} {
				r.Key, r.Timestamp = []byte(id), time.Now().Add(skew)
				if err := s.manual.ProduceSync(t.Context(), r).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(toPay)
			unblock()
			s.expect(id, "1:window", "2:last", "3:due")
		})
	}
}

func TestTimersFireInABacklogThatNeverEnds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "")
		s.up()
		due := s.order("A")
		unblock := s.block("pay", 0)
		for i := 0; time.Now().Before(due.Add(toPay)); i++ { // one of the two topics is always behind
			time.Sleep(time.Second)
			next := s.block([]string{"in", "pay"}[i%2], 0)
			unblock()
			unblock = next
			s.put("in", 1, "B", "window")
		}
		if late := s.lateness("A", due); late > 2*time.Second {
			t.Errorf("the deadline is %v late, with a lag of a second", late)
		}
	})
}

func TestABrokenTopicHoldsTimersForABoundedTime(t *testing.T) {
	breaks := map[string]func(*shop) (mend func()){
		"unread":    func(s *shop) func() { return s.block("pay", 0) },
		"no leader": func(s *shop) func() { return s.withoutLeader("pay").Remove },
	}
	for name, breakTopic := range breaks {
		virtual.Subtest(t, name, func(t *testing.T) {
			s := newShop(t, "")
			s.up()
			due, mend := s.order("A"), breakTopic(s)
			time.Sleep(toPay + 55*time.Second)
			if !s.isHindered(control.HindranceTimersWait, "topic pay partition 0") || s.metric("statefun_timers_waiting_seconds") < 50 {
				t.Errorf("the wait is not shown: %v", s.hindrances())
			}
			if s.isHindered(control.HindranceTimersWait, "earlier records") != (name == "unread") {
				t.Errorf("the wait has the wrong cause: %v", s.hindrances())
			}
			if late := s.lateness("A", due); late < 59*time.Second || late > 61*time.Second {
				t.Errorf("the deadline is %v late, want a minute", late)
			}
			if late := s.lateness("B", s.order("B")); late > 10*time.Millisecond {
				t.Errorf("the next deadline is %v late", late)
			}
			if !s.isHindered(control.HindranceTimersOvertake, "topic pay partition 0") || s.metric("statefun_timers_ignored_partitions") == 0 {
				t.Errorf("the end of the wait is not shown: %v", s.hindrances())
			}
			mend()
			s.until("timers wait again", func() bool { return s.metric("statefun_timers_ignored_partitions") == 0 })
		})
	}
}

// The topic stands still for much longer than timersWait, but nothing is wrong with it.
func TestADeadlineWaitsForATopicThatItsFunctionHoldsUp(t *testing.T) {
	for _, whose := range []string{"own", "another worker's"} {
		virtual.Subtest(t, whose, func(t *testing.T) {
			s := newShop(t, "  timersWait: 4s\n  limits: {readBudget: 1MiB, pending: 1MiB}\n")
			s.up()
			from, to := int32(0), int32(0)
			owner := s.lab
			if whose != "own" {
				owner, to, from = s.second()
			}
			id, filled := idIn(to, 2, 0), idIn(from, 2, 1)
			s.order(id)
			owner.operator(filled, control.Change{Action: control.ActionPause})
			s.putMany("pay", from, 500, func(int) (string, string) { return filled, "fill " + strings.Repeat("x", 10_000) })
			s.put("pay", from, id, "pay")
			time.Sleep(4 * toPay)
			s.expect(id, "1:order")
			owner.operator(filled, control.Change{Action: control.ActionResume})
			s.expect(id, "1:order", "2:pay", "3:due")
		})
	}
}

func TestAnEarlierRecordCancelsItsDeadlineAfterAnOutageOfTheFunction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "")
		var down atomic.Bool
		s.become(func(ctx context.Context, call *callOf, r *reply) error {
			if down.Load() {
				return errors.New("down")
			}
			return s.serve(ctx, call, r)
		})
		s.up()
		next := map[string]string{"cancels": "cancel token", "keeps": "pay", "reuses": "order token"}
		for id := range next {
			s.putFor(id, "order token")
			s.expect(id, "1:order")
		}
		down.Store(true)
		for id, value := range next {
			s.putFor(id, value)
		}
		time.Sleep(toPay + time.Second)
		down.Store(false)
		time.Sleep(time.Minute)
		s.expect("cancels", "1:order", "2:cancel")
		s.expect("keeps", "1:order", "2:pay", "3:due")
		s.expect("reuses", "1:order", "2:order", "3:due", "4:due")
	})
}

func TestADeadlineWaitsForAPaymentThatGoesThroughOtherFunctions(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		virtual.Subtest(t, fmt.Sprint(workers), func(t *testing.T) {
			s := newShop(t, "  timersWaitFor: application\n")
			s.up()
			if workers == 2 {
				s.second()
			}
			id := idIn(0, 2, 0)
			s.order(id)
			unblock := s.block("other", 0)
			s.put("other", 0, idIn(1, 2, 0), fmt.Sprintf("to h %s to i %s to f %s pay", idIn(0, 2, 1), idIn(1, 2, 1), id))
			time.Sleep(2 * toPay)
			unblock()
			s.expect(id, "1:order", "2:pay", "3:due")
			if late := s.lateness("next", s.order("next")); late > 10*time.Millisecond {
				t.Errorf("the next deadline is %v late", late)
			}
		})
	}
}

func TestAPausedAddressHoldsTheTimersOfTheApplicationForABoundedTime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "  timersWaitFor: application\n  timersWait: 7s\n")
		s.up()
		s.operator("stuck", control.Change{Action: control.ActionPause})
		s.putFor("stuck", "x")
		if late := s.lateness("A", s.order("A")); late < time.Second || !s.isHindered(control.HindranceTimersOvertake, "1 of the addresses") {
			t.Errorf("the deadline is %v late, with %v", late, s.hindrances())
		}
		s.operator("stuck", control.Change{Action: control.ActionResume})
		s.until("timers wait again", func() bool { return s.metric("statefun_timers_ignored_partitions") == 0 })
	})
}

func TestADeadlineWaitsBrieflyForANewPartition(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "")
		s.up()
		due := s.order("A")
		s.growTo("pay", 3)
		s.put("pay", 2, "A", "pay")
		if late := s.lateness("A", due); late > time.Second {
			t.Errorf("the deadline is %v late", late)
		}
		s.expect("A", "1:order", "2:pay", "3:due")
	})
}

func TestFunctionsShareTheirLooksAndNoneIsMadeWithoutATimer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "")
		s.up()
		var shared, single atomic.Int64
		var last kmsg.Request // the broker asks once for each partition of a request
		s.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Count: -1, Observe: true, When: func(r kmsg.Request) bool {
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
			s.put("in", 0, idIn(0, 2, 0), "order")
			s.put("other", 1, idIn(1, 2, 0), "order")
			time.Sleep(70 * time.Millisecond)
		}
		if n := shared.Load() + single.Load(); n > 2 { // the worker also lists the ends for its metric of lag
			t.Errorf("%d looks before a timer is near", n)
		}
		time.Sleep(toPay)
		if shared.Load() < 40 || single.Load() > 4 {
			t.Errorf("%d looks are shared, and %d are not", shared.Load(), single.Load())
		}
	})
}

func TestAFunctionInTroubleIsNotWaitedForAgainWithEachNewAddress(t *testing.T) {
	for _, trouble := range []string{"hangs", "fails for some"} {
		virtual.Subtest(t, trouble, func(t *testing.T) {
			s := newShop(t, "  timersWaitFor: application\n  timersWait: 3s\n")
			s.become(func(ctx context.Context, call *callOf, r *reply) error {
				if call.target.Type.Name == "g" && trouble == "hangs" {
					<-ctx.Done()
				}
				if string(call.arguments[0]) == "bad" {
					return errors.New("bad")
				}
				return s.serve(ctx, call, r)
			})
			s.up()
			due := s.order("A")
			for i := 0; time.Now().Before(due); i++ {
				s.put("other", 0, fmt.Sprint(i), []string{"bad", "fill", "fill", "fill"}[i%4])
				time.Sleep(100 * time.Millisecond)
			}
			if late := s.lateness("A", due); late > 500*time.Millisecond {
				t.Errorf("the deadline is %v late", late)
			}
			s.kill()
		})
	}
}

func TestTheBacklogOfAnotherFunctionInTheMailboxHoldsOnlyWhatLiesBehindIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, open := newShop(t, "  limits: {readBudget: 1MiB}\n"), make(chan struct{})
		s.become(func(ctx context.Context, call *callOf, r *reply) error {
			if call.target.Type.Name != "g" {
				return s.serve(ctx, call, r)
			}
			select {
			case <-open:
			case <-ctx.Done():
			}
			return nil
		})
		s.up()
		free, behind := idIn(0, 2, 0), idIn(0, 2, 1)
		due := s.order(free)
		time.Sleep(2 * time.Second)
		s.order(behind)
		for i, put := 0, 0; put < 300; i++ { // long ids stay in memory, so the mailbox is not read on
			to := protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "g"}, ID: fmt.Sprint(i, strings.Repeat("x", 30_000))}
			if router.Partition(to.ID, 2) == 0 {
				_, value := router.Encode(protocol.Envelope{Target: to, Invocation: protocol.AppendInvocation(nil, nil, command("fill"))})
				s.put("app-mailbox", 0, "", string(value))
				put++
			}
		}
		if late := s.lateness(free, due); late > 10*time.Millisecond {
			t.Errorf("the deadline is %v late", late)
		}
		s.mail(0, behind, "pay")
		time.Sleep(toPay)
		s.expect(behind, "1:order")
		close(open)
		s.expect(behind, "1:order", "2:pay", "3:due")
	})
}
