package operators

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// heldShop is a shop whose topic other reaches test/f through test/g. With two workers, the order and
// the address of test/g that holds it are on different ones.
type heldShop struct {
	lab.Shop
	server        *lab.MortalServer
	owner         *lab.Lab // of holder
	workers       []*lab.Lab
	order, holder string // ids of test/f and of test/g
	fixed         atomic.Bool
}

const heldTTL = 3 * time.Second

func inHeldShops(t *testing.T, name string, test func(t *testing.T, s *heldShop)) {
	for _, order := range []string{"arrival", "time"} {
		for workers := 1; workers <= 2; workers++ {
			virtual.Subtest(t, fmt.Sprintf("%s by %s on %d", name, order, workers), func(t *testing.T) { test(t, newHeldShop(t, order, workers)) })
		}
	}
}

func newHeldShop(t *testing.T, order string, workers int) *heldShop {
	s := &heldShop{}
	text := strings.Replace(lab.ShopModule("  backlogOrder: "+order+"\n"), "topic: other,", "topic: other, reaches: [test/f],", 1)
	s.server = lab.NewMortalServer(t, s)
	text = strings.Replace(text, "http://localhost:1/", s.server.URL, 1)
	s.Lab = lab.New(t, lab.Setting{Module: text, Topics: []string{"pay", "other"}, Change: s.server.Connect}, s.answer)
	s.owner, s.workers = s.Shown(), []*lab.Lab{s.Lab}
	near := int32(0)
	if workers == 2 {
		s.owner = s.Beside("w2").Shown()
		s.workers = append(s.workers, s.owner)
		s.Until("each has a partition", func() bool { return s.OwnsOne() && s.owner.OwnsOne() })
		if s.Owns(1) {
			near = 1
		}
	}
	s.order, s.holder = lab.IDIn(near, 2, 0), "Ada; L"
	for router.Partition(s.holder, 2) == near {
		s.holder += "o"
	}
	time.Sleep(2 * time.Second)
	return s
}

// ServeHTTP gives the state that Echo writes a TTL, if the first message is "visit".
func (s *heldShop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	request, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Type", "application/octet-stream")
	if call, err := lab.ParseCall(request); err == nil && string(call.Arguments[0]) == "visit" && !call.Knows("count") {
		_, _ = w.Write(lab.MissingFor("count", heldTTL))
		return
	}
	answer, err := s.Invoke(r.Context(), protocol.TypeName{}, request)
	if err != nil {
		w.WriteHeader(http.StatusInternalServerError)
	}
	_, _ = w.Write(answer)
}

func (s *heldShop) answer(ctx context.Context, c *lab.Call, r *lab.Reply) error {
	if c.Target.Type.Name == "f" {
		return s.Serve(ctx, c, r)
	}
	for _, a := range c.Arguments {
		switch {
		case s.fixed.Load():
		case string(a) == "fail":
			return lab.ErrStatus(500)
		case string(a) == "hang later":
			r.Delay(c.Target, "hang", 1000, "")
		case string(a) == "hang":
			<-ctx.Done()
			return ctx.Err()
		case string(a) == "slow":
			time.Sleep(2 * time.Second)
		}
	}
	return nil
}

func (s *heldShop) holderAddress() protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "g"}, ID: s.holder}
}

func (s *heldShop) tellHolder(text string) {
	s.Put("other", router.Partition(s.holder, 2), s.holder, text)
}

func (s *heldShop) changeHolder(c control.Change) {
	s.T.Helper()
	if _, err := s.owner.Worker.Control().Change(s.T.Context(), s.holderAddress(), c); err != nil {
		s.T.Fatal(err)
	}
}

func (s *heldShop) changeFunction(action control.FunctionAction) {
	for _, l := range s.workers {
		if _, err := l.Worker.Control().ChangeFunction(s.T.Context(), s.holderAddress().Type, control.FunctionChange{Action: action}); err != nil {
			s.T.Fatal(err)
		}
	}
}

func timerWaits(l *lab.Lab) []adminapi.Trouble {
	return slices.DeleteFunc(l.Status().Troubles, func(t adminapi.Trouble) bool { return t.Kind != adminapi.TroubleTimersWait })
}

// isAlerted is the rule of the alert StatefunAddressHoldsOthers.
func (s *heldShop) isAlerted() bool {
	var holding, awaited float64
	for _, l := range s.workers {
		holding += l.Metric("statefun_function_holding_seconds", "function", "test/g")
		awaited += l.Metric("statefun_function_awaited_seconds", "function", "test/g")
	}
	return holding > 0 && awaited > 0
}

// expectNamed checks that each worker names the holder, and has no other report of the wait.
func (s *heldShop) expectNamed(words ...string) {
	s.T.Helper()
	for _, l := range s.workers {
		list := timerWaits(l)
		if len(list) != 1 || list[0].Address != s.holderAddress().String() || !lab.HasWords(list[0].What+": "+list[0].Why+". "+list[0].Advice, words) {
			s.T.Errorf("want one problem of %s with %q, got %+v", s.holderAddress(), words, list)
		}
	}
	if !s.isAlerted() {
		s.T.Error("the metrics raise no alert")
	}
}

func (s *heldShop) expectNoWait() {
	s.T.Helper()
	if list := timerWaits(s.Lab); len(list) > 0 || s.isAlerted() {
		s.T.Errorf("nothing waits, but the alert is %v, and status has %+v", s.isAlerted(), list)
	}
}

func TestStatusNamesTheAddressThatHoldsATimerAndWhatEndsTheWait(t *testing.T) {
	for name, c := range map[string]struct {
		message    string
		begin, end func(*heldShop)
		advice     string // ADDRESS stands for the holder
	}{
		"failing": {message: "fail", advice: "statefun-kafka skip 'ADDRESS'",
			end: func(s *heldShop) { s.changeHolder(control.Change{Action: control.ActionSkip}) }},
		"hanging": {message: "hang", advice: "statefun-kafka skip --abandon 'ADDRESS'",
			end: func(s *heldShop) { s.changeHolder(control.Change{Action: control.ActionSkip, Abandon: true}) }},
		"paused": {message: "pay", advice: "statefun-kafka resume 'ADDRESS'",
			begin: func(s *heldShop) { s.changeHolder(control.Change{Action: control.ActionPause}) },
			end:   func(s *heldShop) { s.changeHolder(control.Change{Action: control.ActionResume}) }},
		"of a paused function": {message: "pay", advice: "statefun-kafka resume --function test/g",
			begin: func(s *heldShop) { s.changeFunction(control.FunctionPause) },
			end:   func(s *heldShop) { s.changeFunction(control.FunctionResume) }},
	} {
		inHeldShops(t, name, func(t *testing.T, s *heldShop) {
			due := s.Order(s.order)
			if c.begin != nil {
				c.begin(s)
			}
			s.tellHolder(c.message)
			time.Sleep(time.Until(due) + 9*time.Second)
			s.expectNamed("holds timers of test/f", strings.Replace(c.advice, "ADDRESS", s.holderAddress().String(), 1), "timesOut")
			c.end(s)
			s.Expect(s.order, "1:order", "2:due")
			time.Sleep(time.Second)
			s.expectNoWait()
		})
	}
}

func TestStatusNamesOneAddressOfAFunctionThatIsDown(t *testing.T) {
	inHeldShops(t, "", func(t *testing.T, s *heldShop) {
		due := s.Order(s.order)
		s.server.Outage.Store(lab.NoProxy)
		s.PutMany("other", router.Partition(s.holder, 2), 20, func(i int) (string, string) { return fmt.Sprint("k", i), "pay" })
		time.Sleep(time.Until(due) + 9*time.Second)
		list := timerWaits(s.Lab)
		if len(list) != 1 || !strings.HasPrefix(list[0].Address, "test/g/k") || !strings.HasPrefix(list[0].Advice, "Fix the endpoint") || !s.isAlerted() {
			t.Errorf("want one problem that blames the endpoint, got %+v", list)
		}
	})
}

// No offset waits for a message that was delayed, so the wait is found in another way.
func TestStatusNamesAnAddressThatHangsInADelayedMessage(t *testing.T) {
	inHeldShops(t, "", func(_ *testing.T, s *heldShop) {
		s.tellHolder("hang later")
		time.Sleep(time.Until(s.Order(s.order)) + 9*time.Second)
		s.expectNamed("holds timers of test/f", "hang")
	})
}

func TestStatusNamesASlowAddress(t *testing.T) {
	inHeldShops(t, "", func(_ *testing.T, s *heldShop) {
		s.Order(s.order)
		for range 20 { // four seconds of work in each second
			s.tellHolder("slow")
			time.Sleep(time.Second / 2)
		}
		time.Sleep(4 * time.Second)
		s.expectNamed("holds timers of test/f", "slow")
	})
}

func TestStatusNamesTheAddressThatHoldsAnExpiry(t *testing.T) {
	inHeldShops(t, "", func(_ *testing.T, s *heldShop) {
		lab.PutFor(s.Lab, s.order, "visit")
		s.Expect(s.order, "1:visit")
		s.tellHolder("fail")
		time.Sleep(heldTTL + 9*time.Second)
		s.expectNamed("holds expiry of test/f")
		s.fixed.Store(true)
		s.changeHolder(control.Change{Action: control.ActionRetry})
		time.Sleep(3 * time.Second)
		s.expectNoWait()
	})
}

func TestAFailingAddressHoldsNobodyUntilSomethingWaitsForIt(t *testing.T) {
	inHeldShops(t, "", func(t *testing.T, s *heldShop) {
		s.tellHolder("fail")
		time.Sleep(20 * time.Second)
		s.expectNoWait()
		s.Pay(s.order)
		time.Sleep(9 * time.Second)
		if strings.Contains(t.Name(), "by_time") {
			s.expectNamed("holds records of test/f")
		} else {
			s.expectNoWait()
		}
	})
}

func TestHeldMessagesAreCountedAndAreNoTimers(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		virtual.Subtest(t, fmt.Sprint(workers), func(t *testing.T) {
			s := newHeldShop(t, "arrival", workers)
			due := s.Order(s.order)
			s.tellHolder("fail")
			time.Sleep(time.Until(due) + 3*time.Second)
			s.Pay(s.order)
			s.Pay(s.order)
			time.Sleep(2 * time.Second)
			if b := s.owner.Status().Backlog; b.HeldMessages != 2 || b.Total != 3 || s.Address(s.order).HeldMessages != 2 {
				t.Errorf("want 2 held messages and a failing one; the backlog is %+v, and the order is %+v", b, s.Address(s.order))
			}
			if list, err := s.Worker.Control().Timers(t.Context(), lab.FunctionAt(s.order), 10); err != nil || len(list) != 1 || list[0].Value.Size != len("due") {
				t.Errorf("want only the deadline among the timers, got %+v, %v", list, err)
			}
			for status, want := range map[control.Status]int{control.StatusIdle: 0, control.StatusWaiting: 1} {
				page, err := s.Worker.Control().Addresses(t.Context(), control.AddressQuery{Function: lab.FunctionAt(s.order).Type, Status: status, Limit: 10})
				if err != nil || len(page.Addresses) != want {
					t.Errorf("want %d %s orders, got %+v, %v", want, status, page.Addresses, err)
				}
			}
			_, err := s.Worker.Control().Change(t.Context(), lab.FunctionAt(s.order), control.Change{Action: control.ActionSkip})
			if err == nil || !strings.Contains(err.Error(), "Held messages cannot be skipped") {
				t.Errorf("a skip at the order says %v", err)
			}
			s.changeHolder(control.Change{Action: control.ActionSkip})
			s.Expect(s.order, "1:order", "2:due", "3:pay", "4:pay")
			if b := s.Status().Backlog; b.HeldMessages != 0 || s.Address(s.order).HeldMessages != 0 {
				t.Errorf("messages are still held: %+v", b)
			}
		})
	}
}
