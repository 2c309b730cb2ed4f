package input

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/durations"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// till is a shop whose payments reach their orders through test/g. A server that can be down has
// both functions. A payment names its order, or how it fails.
type till struct {
	lab.Shop
	server    *lab.MortalServer
	other     *lab.Lab
	near, far int32 // the partitions of orders and of payments
}

func tillModule(application, url string) string {
	return strings.NewReplacer("topic: other,", "topic: other, reaches: [test/f],", "http://localhost:1/", url).Replace(lab.ShopModule(application))
}

func newTill(t *testing.T, application string, workers int) *till {
	s := &till{far: 1}
	s.server = lab.NewMortalServer(t, s)
	s.Lab = lab.New(t, lab.Setting{Module: tillModule(application, s.server.URL), Topics: []string{"pay", "other"}, Change: s.server.Connect}, s.answer)
	s.Shown()
	if workers == 2 {
		s.other = s.Beside("w2").Shown()
		s.Until("each has a partition", func() bool { return s.OwnsOne() && s.other.OwnsOne() })
		if s.Owns(1) {
			s.near, s.far = 1, 0
		}
	}
	time.Sleep(2 * time.Second)
	return s
}

func (s *till) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // invoke refuses a part of a request
	answer, err := s.Invoke(r.Context(), protocol.TypeName{}, body)
	if status, is := errors.AsType[lab.ErrStatus](err); is {
		w.WriteHeader(int(status))
		return
	} else if err != nil {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = w.Write(answer)
}

func (s *till) answer(ctx context.Context, c *lab.Call, r *lab.Reply) error {
	if c.Target.Type.Name == "f" {
		return s.Serve(ctx, c, r)
	}
	for _, a := range c.Arguments {
		switch word, rest, _ := strings.Cut(string(a), " "); word {
		case "status":
			status, _ := strconv.Atoi(rest)
			return lab.ErrStatus(status)
		case "hang":
			<-ctx.Done()
			return ctx.Err()
		case "crash":
			s.server.Outage.Store(lab.NoProxy)
			time.AfterFunc(3*time.Second, func() { s.server.Outage.Store(0) })
			return lab.ErrFlaky
		case "for":
			r.Send(lab.FunctionAt(rest), "pay")
		}
	}
	return nil
}

func (s *till) payment(n int, text string) { s.Put("other", s.far, lab.IDIn(s.far, 2, n), text) }

// changePayment lets an operator act on the address of the first payment.
func (s *till) changePayment(action control.Action) {
	s.T.Helper()
	payment := protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "g"}, ID: lab.IDIn(s.far, 2, 0)}
	if _, err := s.Worker.Control().Change(s.T.Context(), payment, control.Change{Action: action, Abandon: action == control.ActionSkip, Caller: "ann"}); err != nil {
		s.T.Fatal(err)
	}
}

// payInOutage places orders, takes the server down, and writes their payments in time.
func (s *till) payInOutage(orders int, outage int64) (ids []string) {
	for n := range orders {
		ids = append(ids, lab.IDIn(s.near, 2, n))
		s.Order(ids[n])
	}
	s.server.Outage.Store(outage)
	for n, id := range ids {
		s.payment(n, "for "+id)
	}
	return ids
}

func (s *till) expectPaid(ids []string) {
	s.T.Helper()
	s.server.Outage.Store(0)
	time.Sleep(10 * time.Second)
	for _, id := range ids {
		s.Expect(id, "1:order", "2:pay", "3:due")
	}
}

func TestADeadlineWaitsForFewPaymentsWhoseServerIsDown(t *testing.T) {
	for i, outage := range []int64{lab.NoProxy, 502, 503, 504} {
		orders, workers := 1+i%2*3, 1+i/2
		inBothOrders(t, fmt.Sprintf("outage %d, %d orders, %d workers", outage, orders, workers), func(t *testing.T, order string) {
			s := newTill(t, order, workers)
			ids := s.payInOutage(orders, outage)
			for range 4 {
				time.Sleep(5 * time.Second)
				if s.Status().Healthy {
					t.Error("the status has no problem while the server is down")
				}
			}
			s.expectPaid(ids)
			if status := s.Status(); !status.Healthy || s.HasNote(control.NoteOutOfOrder, "") {
				t.Errorf("after the outage, the status is %+v", status)
			}
		})
	}
}

func TestByTimeAServerWithoutConnectionsIsAwaitedWithoutALimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newTill(t, lab.ByTime, 2)
		ids := s.payInOutage(2, lab.NoProxy)
		time.Sleep(150 * time.Second) // Calls end, and their addresses are parked.
		s.expectPaid(ids)
	})
}

func TestByTimeAServerMayFailRequestsAsItStopsAndAsItStarts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newTill(t, lab.ByTime, 1)
		ids := s.payInOutage(2, 503)
		time.Sleep(time.Second)
		s.server.Outage.Store(lab.NoProxy)
		time.Sleep(2 * durations.TimersPace)
		s.server.Outage.Store(503)
		time.Sleep(10 * time.Second)
		s.expectPaid(ids)
	})
}

func TestADeadlineWaitsWhileServersComeBackOneByOne(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		s := newTill(t, order, 1)
		ids := s.payInOutage(2, 502)
		time.Sleep(2 * lab.ToPay)
		s.server.Outage.Store(0)
		s.payment(9, "nothing")
		time.Sleep(100 * time.Millisecond)
		s.server.Outage.Store(502)
		time.Sleep(lab.ToPay)
		s.expectPaid(ids)
	})
}

func TestAFailingMessageHoldsTimersForAStatedTimersWait(t *testing.T) {
	const timersWait = 20 * time.Second
	for _, poison := range []string{"status 502", "status 504", "hang", "crash"} {
		inBothOrders(t, poison, func(t *testing.T, order string) {
			s := newTill(t, order+"  timersWait: 20s\n", 1)
			s.payment(0, poison)
			time.Sleep(11 * time.Second) // An attempt has timed out.
			if s.Status().Healthy {
				t.Error("the status has no problem")
			}
			time.Sleep(2 * timersWait)
			lab.PutFor(s.Shop.Lab, "A", "order")
			time.Sleep(lab.ToPay + 10*time.Second)
			if poison == "crash" { // The server is down most of the time, so any call may need many attempts.
				time.Sleep(3 * time.Minute)
			}
			s.Expect("A", "1:order", "2:due")
		})
	}
}

func TestAnAddressThatFailsBesideAnswersHoldsTimersUntilItIsSkipped(t *testing.T) {
	const lasts = 90 * time.Second
	for _, poison := range []string{"status 502", "status 500", "hang"} {
		inBothOrders(t, poison, func(t *testing.T, order string) {
			s := newTill(t, order, 1)
			due := s.Order("A")
			s.payment(0, poison)
			for time.Since(due) < lasts {
				s.payment(1, "nothing")
				time.Sleep(5 * time.Second)
			}
			s.changePayment(control.ActionSkip)
			if late := s.Lateness("A", due); late < lasts || late > lasts+3*time.Second {
				t.Errorf("the deadline is %v late", late)
			}
		})
	}
}

func TestAPausedAddressHoldsTimersUntilItIsSkipped(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		s := newTill(t, order, 1)
		due := s.Order("A")
		s.payment(0, "status 502")
		time.Sleep(2 * lab.ToPay)
		s.changePayment(control.ActionPause)
		time.Sleep(2 * durations.TimersPace)
		waited := time.Since(due)
		s.changePayment(control.ActionSkip)
		if late := s.Lateness("A", due); late < waited || late > waited+3*time.Second {
			t.Errorf("the deadline is %v late, want %v", late, waited)
		}
	})
}

func TestTheNextOwnerWaitsForAServerThatIsDown(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		s := newTill(t, order, 2)
		ids := s.payInOutage(2, 502)
		time.Sleep(2 * lab.ToPay)
		s.other.Kill()
		s.Until("the first worker has both partitions", func() bool { return s.Owns(0, 1) })
		time.Sleep(2 * lab.ToPay)
		s.expectPaid(ids)
		if late := s.Lateness("next", s.Order("next")); late > time.Second {
			t.Errorf("the next deadline is %v late", late)
		}
	})
}

func TestAReloadToAnotherServerEndsTheWait(t *testing.T) {
	inBothOrders(t, "", func(t *testing.T, order string) {
		s := &till{far: 1}
		s.server = lab.NewMortalServer(t, s)
		text := tillModule(order, s.server.URL)
		s.Lab = lab.New(t, lab.Setting{Module: text, Topics: []string{"pay", "other"}, Change: s.server.Connect}, s.answer)
		file := lab.NewModuleFile(s.Lab, text)
		s.Up()
		ids := s.payInOutage(1, lab.NoProxy)
		time.Sleep(2 * lab.ToPay)
		file.Change(s.server.URL, lab.NewMortalServer(t, s).URL)
		time.Sleep(2 * durations.TimersPace) // A call in flight ends as it began.
		s.Expect(ids[0], "1:order", "2:pay", "3:due")
	})
}

// The address has a state for ten seconds. A message for it is written in time, to a sender.
func TestExpiryWaitsForASenderWhoseServerIsDown(t *testing.T) {
	seen := statefun.Value[string]("seen", statefun.ExpireAfterWrite(10*time.Second))
	check := func(ctx *statefun.Context, _ statefun.Message) error {
		was, err := seen.Get(ctx)
		seen.Set(ctx, "old")
		ctx.Egress("test/out", statefun.KafkaRecord{Topic: "out", Key: ctx.Self().ID, Value: []byte("found " + was)})
		return err
	}
	forward := func(ctx *statefun.Context, _ statefun.Message) error {
		ctx.Send(statefun.TypeName("test/f").At(ctx.Self().ID), statefun.String.Of(""))
		return nil
	}
	for _, outage := range []int64{lab.NoProxy, 502} {
		inBothOrders(t, fmt.Sprint(outage), func(t *testing.T, order string) {
			handler, err := statefun.NewHandler(statefun.Function{Type: "test/f", States: []statefun.State{seen}, Invoke: check},
				statefun.Function{Type: "test/g", Invoke: forward})
			if err != nil {
				t.Fatal(err)
			}
			server := lab.NewMortalServer(t, handler)
			l := lab.New(t, lab.Setting{Module: tillModule(order, server.URL), Topics: []string{"pay", "other"}, Change: server.Connect}, nil)
			l.Up()
			l.Put("other", 0, "A", "x")
			l.Expect("A", "found ")
			server.Outage.Store(outage)
			l.Put("other", 0, "A", "x")
			time.Sleep(25 * time.Second)
			server.Outage.Store(0)
			l.Expect("A", "found ", "found old")
		})
	}
}

// The loop's record is an hour old, and its queue is empty after each answer.
func TestByTimeAnEndlessLoopHoldsTheFunctionsBehindItForAMinute(t *testing.T) {
	for _, reaches := range []string{"test/f", "test/g, test/f"} {
		virtual.Subtest(t, reaches, func(t *testing.T) {
			text := strings.Replace(lab.ShopModule(lab.ByTime), "topic: other,", "topic: other, reaches: ["+reaches+"],", 1)
			l := lab.New(t, lab.Setting{Module: text, Topics: []string{"pay", "other"}}, func(ctx context.Context, c *lab.Call, r *lab.Reply) error {
				switch {
				case c.Target.Type.Name == "f":
					return lab.Echo(ctx, c, r)
				case c.Target.ID == "loop":
					time.Sleep(200 * time.Millisecond)
					r.Send(c.Target, "again")
				default:
					r.Send(lab.FunctionAt("A"), "done")
				}
				return nil
			})
			putAt(l, time.Now().Add(-time.Hour), "other", 0, "loop", "begin")
			putAt(l, time.Now().Add(-time.Hour/2), "other", 0, "job", "begin")
			l.Up()
			if time.Sleep(55 * time.Second); len(l.Outputs()["A"]) > 0 {
				t.Error("the later job has overtaken a short loop")
			}
			time.Sleep(10 * time.Second)
			l.Expect("A", "1:done")
			if !l.HasNote(control.NoteOutOfOrder, "") {
				t.Error("the status has no note")
			}
		})
	}
}
