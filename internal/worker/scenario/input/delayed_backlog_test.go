package input

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// Each transaction begins before the last one ends, as those of Flink do, and brings a record for the same address.
func TestARepeatingTimerIsLateByOneTransaction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, id := lab.NewShop(t, ""), lab.IDIn(0, 2, 0)
		var last atomic.Int64
		s.Become(func(_ context.Context, call *lab.Call, r *lab.Reply) error {
			time.Sleep(20 * time.Millisecond)
			for _, a := range call.Arguments {
				if date, err := strconv.ParseInt(string(a), 10, 64); err == nil {
					last.Store(date)
					r.At(call.Target, fmt.Sprint(date+1000), time.UnixMilli(date+1000))
				}
			}
			return nil
		})
		s.Up()
		lab.PutFor(s.Lab, id, fmt.Sprint(time.Now().UnixMilli()))
		unblock := s.Block("pay", 0)
		for i := range 8 {
			s.Put([]string{"pay", "in"}[i%2], 0, id, "reading")
			time.Sleep(4 * time.Second)
			next := s.Block([]string{"in", "pay"}[i%2], 0)
			time.Sleep(time.Second)
			unblock()
			unblock = next
		}
		if late := time.Since(time.UnixMilli(last.Load())); late > 8*time.Second {
			t.Errorf("the timer is %v behind", late)
		}
	})
}

// newExpiringLab has a function whose count expires after 10 s.
func newExpiringLab(t *testing.T) (l *lab.Lab) {
	l = lab.New(t, lab.Setting{Change: func(c *worker.Config) {
		c.Functions = wire.InProcess(func(ctx context.Context, fn protocol.TypeName, request []byte) ([]byte, error) {
			if call, err := lab.ParseCall(request); err == nil && !call.Knows("count") {
				return lab.MissingFor("count", 10*time.Second), nil
			}
			return l.Invoke(ctx, fn, request)
		})
	}}, lab.Echo)
	return l
}

// putAt is put with a timestamp.
func putAt(l *lab.Lab, at time.Time, topic string, partition int32, key, value string) {
	l.T.Helper()
	r := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: []byte(value), Timestamp: at}
	if err := l.Manual.ProduceSync(l.T.Context(), r).FirstErr(); err != nil {
		l.T.Fatal(err)
	}
}

func TestExpiryWaitsForEarlierRecords(t *testing.T) {
	outages := map[string]func(l, w2 *lab.Lab) (end func()){
		"workers":     func(l, w2 *lab.Lab) func() { l.Kill(); w2.KillAndWipe(); return func() { l.Start(); w2.Start() } },
		"transaction": func(l, _ *lab.Lab) func() { return l.Block("in", 0) },
		"function, and then a worker": func(l, w2 *lab.Lab) func() {
			l.Become(func(context.Context, *lab.Call, *lab.Reply) error { return errors.New("down") })
			return func() { l.Kill(); w2.Kill(); l.Become(lab.Echo); l.Start(); w2.Start() }
		},
	}
	for name, begin := range outages {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newExpiringLab(t)
			l.Up()
			w2, _, _ := (&lab.Shop{Lab: l}).Second()
			timely, late := []string{lab.IDIn(0, 2, 0), lab.IDIn(1, 2, 0)}, []string{lab.IDIn(0, 2, 1), lab.IDIn(1, 2, 1)}
			write := func(ids []string) {
				for _, id := range ids {
					l.Put("in", 0, id, "x")
				}
			}
			write(append(timely, late...))
			time.Sleep(2 * time.Second)
			end := begin(l, w2)
			write(timely)
			time.Sleep(15 * time.Second)
			write(late)
			end()
			for i := range timely {
				l.Expect(timely[i], "1:x", "2:x")
				l.Expect(late[i], "1:x", "1:x")
			}
			time.Sleep(15 * time.Second)
			for row := range l.Rows() {
				if row.Key[0] == state.KindExpiry {
					t.Errorf("the sweep has left %q", row.Key)
				}
			}
		})
	}
}

func TestAWrongTimestampNeitherKeepsNorEndsAState(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newExpiringLab(t)
		l.Up()
		stamps := map[string]time.Time{"none": time.UnixMilli(-1), "old": time.Now().AddDate(-1, 0, 0), "future": time.Now().AddDate(200, 0, 0)}
		for _, pause := range []time.Duration{0, time.Second, 10*time.Second + 400*time.Millisecond} {
			time.Sleep(pause)
			for id, at := range stamps {
				putAt(l, at, "in", 0, id, "x")
			}
		}
		for id := range stamps {
			l.Expect(id, "1:x", "2:x", "1:x")
		}
	})
}

// newRelayShop is a shop whose topic other reaches some functions through test/g.
func newRelayShop(t *testing.T, reaches string) *lab.Shop {
	s, text := &lab.Shop{}, strings.Replace(lab.ShopModule(""), "targets: [test/g]", "targets: [test/g], reaches: ["+reaches+"]", 1)
	s.Lab = lab.New(t, lab.Setting{Module: text, Topics: []string{"pay", "other"}}, s.Serve)
	return s
}

func TestADeadlineWaitsAlongADeclaredWay(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		for reaches, way := range map[string]string{"test/f": "", "test/h, test/f": "to h between "} {
			virtual.Subtest(t, fmt.Sprint(workers, " ", reaches), func(t *testing.T) {
				s := newRelayShop(t, reaches)
				s.Up()
				for i := range int32(4) {
					s.Order(lab.IDIn(i&1, 2, int(i)))
				}
				s.Kill()
				for i := range int32(4) {
					s.Put("other", 0, lab.IDIn(i>>1, 2, 10+int(i)), way+"to f "+lab.IDIn(i&1, 2, int(i))+" pay")
				}
				time.Sleep(2 * lab.ToPay)
				s.Start()
				if workers == 2 {
					s.Beside("w2").Start()
				}
				time.Sleep(lab.ToPay)
				for i := range int32(4) {
					s.Expect(lab.IDIn(i&1, 2, int(i)), "1:order", "2:pay", "3:due")
				}
				if late := s.Lateness("next", s.Order("next")); late > 10*time.Millisecond || s.Metric("statefun_timers_undeclared_ways") > 0 {
					t.Errorf("the next deadline is %v late, or a way counts as undeclared", late)
				}
			})
		}
	}
}

func TestAnAddressInTroubleOnTheWayHoldsADeadlineUntilItIsMended(t *testing.T) {
	const lasts = 90 * time.Second
	for _, trouble := range []string{"fails", "hangs"} {
		virtual.Subtest(t, trouble, func(t *testing.T) {
			s, g := newRelayShop(t, "test/f"), lab.NewGate("hangs")
			open := sync.OnceFunc(g.Open)
			defer open()
			var mended atomic.Bool
			s.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
				if call.Target.ID == "fails" && !mended.Load() {
					return errors.New("bad")
				}
				return g.Behind(s.Serve)(ctx, call, r)
			})
			s.Up()
			s.Second()
			s.Put("other", 0, trouble, "x")
			time.Sleep(2 * time.Second)
			due := s.Order("A")
			for time.Now().Before(due) {
				s.Put("other", 0, "well", "fill")
				time.Sleep(300 * time.Millisecond)
			}
			time.Sleep(lasts)
			mended.Store(true)
			open()
			if trouble == "fails" {
				time.Sleep(time.Minute) // the backoff
			}
			if late := s.Lateness("A", due); late < lasts {
				t.Errorf("the deadline has waited only %v", late)
			}
			if late := s.Lateness("next", s.Order("next")); late > 250*time.Millisecond {
				t.Errorf("the next deadline is %v late", late)
			}
		})
	}
}

func TestAWayThatIsNotDeclaredIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := lab.NewShop(t, "")
		s.Up()
		s.Put("other", 0, "till", "to f A pay")
		s.Expect("A", "1:pay")
		if s.Metric("statefun_timers_undeclared_ways") != 0 {
			t.Error("a way to a function without timers is reported")
		}
		s.Order("B")
		s.Says("does not declare", "topic=other", "through=test/g", "add test/f to reaches")
	})
}

func TestRecordsWaitForRowsAndNotForTheRestOfTheMailbox(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l, open := lab.NewTableLab(t, lab.TableModule("")), make(chan struct{})
		defer close(open)
		l.Become(func(ctx context.Context, call *lab.Call, r *lab.Reply) error {
			if call.Target.Type.Name == "g" {
				<-open
				return nil
			}
			return lab.Echo(ctx, call, r)
		})
		l.Up()
		l.Settled()
		slow := protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "g"}, ID: lab.IDIn(0, 2, 0)}
		_, value := router.Encode(protocol.Envelope{Target: slow, Invocation: protocol.AppendInvocation(nil, &slow, lab.Command("fill"))})
		time.Sleep(time.Second)
		l.Put("app-mailbox", 0, slow.ID, string(value))
		began := time.Now()
		l.Put("prices", 0, "A", "price")
		lab.PutFor(l, "A", "sale")
		l.Expect("A", "1:price", "2:sale")
		if waited := time.Since(began); waited > 500*time.Millisecond {
			t.Errorf("the sale has waited for %v", waited)
		}
	})
}
