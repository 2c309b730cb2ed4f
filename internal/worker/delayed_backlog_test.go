package worker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// Each transaction begins before the last one ends, as those of Flink do, and brings a record for the same address.
func TestARepeatingTimerIsLateByOneTransaction(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, id := newShop(t, ""), idIn(0, 2, 0)
		var last atomic.Int64
		s.become(func(_ context.Context, call *callOf, r *reply) error {
			time.Sleep(20 * time.Millisecond)
			for _, a := range call.arguments {
				if date, err := strconv.ParseInt(string(a), 10, 64); err == nil {
					last.Store(date)
					r.at(call.target, fmt.Sprint(date+1000), time.UnixMilli(date+1000))
				}
			}
			return nil
		})
		s.up()
		s.putFor(id, fmt.Sprint(time.Now().UnixMilli()))
		unblock := s.block("pay", 0)
		for i := range 8 {
			s.put([]string{"pay", "in"}[i%2], 0, id, "reading")
			time.Sleep(4 * time.Second)
			next := s.block([]string{"in", "pay"}[i%2], 0)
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
func newExpiringLab(t *testing.T) (l *lab) {
	l = newLab(t, setting{change: func(c *Config) {
		c.Functions = wire.InProcess(func(ctx context.Context, fn protocol.TypeName, request []byte) ([]byte, error) {
			if call, err := parseCall(request); err == nil && !call.knows("count") {
				return missingFor("count", 10*time.Second), nil
			}
			return l.invoke(ctx, fn, request)
		})
	}}, echo)
	return l
}

// putAt is put with a timestamp.
func (l *lab) putAt(at time.Time, topic string, partition int32, key, value string) {
	l.t.Helper()
	r := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: []byte(value), Timestamp: at}
	if err := l.manual.ProduceSync(l.t.Context(), r).FirstErr(); err != nil {
		l.t.Fatal(err)
	}
}

func TestExpiryWaitsForEarlierRecords(t *testing.T) {
	outages := map[string]func(l, w2 *lab) (end func()){
		"workers":     func(l, w2 *lab) func() { l.kill(); w2.killAndWipe(); return func() { l.start(); w2.start() } },
		"transaction": func(l, _ *lab) func() { return l.block("in", 0) },
		"function, and then a worker": func(l, w2 *lab) func() {
			l.become(func(context.Context, *callOf, *reply) error { return errors.New("down") })
			return func() { l.kill(); w2.kill(); l.become(echo); l.start(); w2.start() }
		},
	}
	for name, begin := range outages {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newExpiringLab(t)
			l.up()
			w2, _, _ := (&shop{lab: l}).second()
			timely, late := []string{idIn(0, 2, 0), idIn(1, 2, 0)}, []string{idIn(0, 2, 1), idIn(1, 2, 1)}
			write := func(ids []string) {
				for _, id := range ids {
					l.put("in", 0, id, "x")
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
				l.expect(timely[i], "1:x", "2:x")
				l.expect(late[i], "1:x", "1:x")
			}
			time.Sleep(15 * time.Second)
			for row := range l.rows() {
				if row.key[0] == state.KindExpiry {
					t.Errorf("the sweep has left %q", row.key)
				}
			}
		})
	}
}

func TestAWrongTimestampNeitherKeepsNorEndsAState(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newExpiringLab(t)
		l.up()
		stamps := map[string]time.Time{"none": time.UnixMilli(-1), "old": time.Now().AddDate(-1, 0, 0), "future": time.Now().AddDate(200, 0, 0)}
		for _, pause := range []time.Duration{0, time.Second, 10*time.Second + 400*time.Millisecond} {
			time.Sleep(pause)
			for id, at := range stamps {
				l.putAt(at, "in", 0, id, "x")
			}
		}
		for id := range stamps {
			l.expect(id, "1:x", "2:x", "1:x")
		}
	})
}

// newRelayShop is a shop whose topic other reaches some functions through test/g.
func newRelayShop(t *testing.T, reaches string) *shop {
	s, text := &shop{}, strings.Replace(shopModule(""), "targets: [test/g]", "targets: [test/g], reaches: ["+reaches+"]", 1)
	s.lab = newLab(t, setting{module: text, topics: []string{"pay", "other"}}, s.serve)
	return s
}

func TestADeadlineWaitsAlongADeclaredWay(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		for reaches, way := range map[string]string{"test/f": "", "test/h, test/f": "to h between "} {
			virtual.Subtest(t, fmt.Sprint(workers, " ", reaches), func(t *testing.T) {
				s := newRelayShop(t, reaches)
				s.up()
				for i := range int32(4) {
					s.order(idIn(i&1, 2, int(i)))
				}
				s.kill()
				for i := range int32(4) {
					s.put("other", 0, idIn(i>>1, 2, 10+int(i)), way+"to f "+idIn(i&1, 2, int(i))+" pay")
				}
				time.Sleep(2 * toPay)
				s.start()
				if workers == 2 {
					s.beside("w2").start()
				}
				time.Sleep(toPay)
				for i := range int32(4) {
					s.expect(idIn(i&1, 2, int(i)), "1:order", "2:pay", "3:due")
				}
				if late := s.lateness("next", s.order("next")); late > 10*time.Millisecond || s.metric("statefun_timers_undeclared_ways") > 0 {
					t.Errorf("the next deadline is %v late, or a way counts as undeclared", late)
				}
			})
		}
	}
}

func TestAnAddressInTroubleOnTheWayHoldsNoDeadline(t *testing.T) {
	for _, trouble := range []string{"fails", "hangs"} {
		virtual.Subtest(t, trouble, func(t *testing.T) {
			s, g := newRelayShop(t, "test/f"), newGate("hangs")
			defer g.open()
			s.become(func(ctx context.Context, call *callOf, r *reply) error {
				if call.target.ID == "fails" {
					return errors.New("bad")
				}
				return g.behind(s.serve)(ctx, call, r)
			})
			s.up()
			s.second()
			s.put("other", 0, trouble, "x")
			time.Sleep(2 * time.Second)
			due := s.order("A")
			for time.Now().Before(due) {
				s.put("other", 0, "well", "fill")
				time.Sleep(300 * time.Millisecond)
			}
			if late := s.lateness("A", due); late > 250*time.Millisecond {
				t.Errorf("the deadline is %v late", late)
			}
		})
	}
}

func TestAWayThatIsNotDeclaredIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "")
		s.up()
		s.put("other", 0, "till", "to f A pay")
		s.expect("A", "1:pay")
		if s.metric("statefun_timers_undeclared_ways") != 0 {
			t.Error("a way to a function without timers is reported")
		}
		s.order("B")
		s.says("does not declare", "topic=other", "through=test/g", "add test/f to reaches")
	})
}

func TestRecordsWaitForRowsAndNotForTheRestOfTheMailbox(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l, open := newTableLab(t, tableModule("")), make(chan struct{})
		defer close(open)
		l.become(func(ctx context.Context, call *callOf, r *reply) error {
			if call.target.Type.Name == "g" {
				<-open
				return nil
			}
			return echo(ctx, call, r)
		})
		l.up()
		l.settled()
		slow := protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "g"}, ID: idIn(0, 2, 0)}
		_, value := router.Encode(protocol.Envelope{Target: slow, Invocation: protocol.AppendInvocation(nil, &slow, command("fill"))})
		time.Sleep(time.Second)
		l.put("app-mailbox", 0, slow.ID, string(value))
		began := time.Now()
		l.put("prices", 0, "A", "price")
		l.putFor("A", "sale")
		l.expect("A", "1:price", "2:sale")
		if waited := time.Since(began); waited > 500*time.Millisecond {
			t.Errorf("the sale has waited for %v", waited)
		}
	})
}
