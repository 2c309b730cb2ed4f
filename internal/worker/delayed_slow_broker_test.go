package worker

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const slowRequest = 1300 * time.Millisecond

// withLag lets the only broker answer the lab's workers as late as the result says.
func (l *lab) withLag() *memnet.Lag {
	lag := &memnet.Lag{Address: l.brokers[0]}
	l.change = func(c *Config) {
		c.TransactionTimeout, c.SessionTimeout = defaultTransactionTimeout, 10*time.Second
		c.ClientOptions = virtual.ClientOptions(dial.Over(lag.Dial(memnet.Dial)))
	}
	l.t.Cleanup(func() { lag.Set(0) })
	return lag
}

func TestASlowBrokerDelaysTimersInProportion(t *testing.T) {
	for name, c := range map[string]struct {
		module string
		delay  time.Duration
	}{
		"plain":   {shopModule(""), slowRequest},
		"slower":  {shopModule(""), 2 * slowRequest},
		"table":   {strings.Replace(shopModule(""), "{topic: other,", "{topic: other, first: true,", 1), slowRequest},
		"by time": {shopModule(byTime), slowRequest},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			s := &shop{}
			s.lab = newLab(t, setting{module: c.module, topics: []string{"pay", "other"}}, s.serve)
			lag := s.withLag()
			s.up()
			s.lateness("first", s.order("first"))
			lag.Set(c.delay)
			for _, id := range []string{"A", "B", "C"} {
				due := time.Now().Add(toPay)
				s.putFor(id, "order")
				s.await("the timer fires", func() bool { _, is := s.dueAt.Load(id); return is })
				if late := s.lateness(id, due); late > 25*c.delay { // which includes the fetch of the order, and new connections
					t.Errorf("the timer is %v late", late)
				}
			}
			if s.said.has(stuckWarning) || s.said.has("timers no longer wait") {
				t.Error("a partition counts as stuck")
			}
		})
	}
}

func TestASlowBrokerDelaysTheStatusOfManyTopicsInProportion(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var topics []string
		lines := "      targets: [test/f]\n"
		for i := range 30 {
			topics = append(topics, fmt.Sprint("more-", i))
			lines += fmt.Sprintf("    - {topic: more-%d, valueType: test/command, targets: [test/f]}\n", i)
		}
		l := newLab(t, setting{module: replaced("      targets: [test/f]\n", lines), topics: topics}, echo)
		lag := l.withLag()
		w2 := l.shown().beside("w2").shown()
		l.until("each has a partition", func() bool { return l.ownsOne() && w2.ownsOne() })
		l.settled()
		w2.settled()
		lag.Set(slowRequest)
		defer lag.Set(0)
		for range 3 {
			time.Sleep(7 * time.Second)
			began := time.Now()
			if found := l.status(); !found.Healthy || len(found.Workers) != 2 || len(found.Unknown) > 0 || time.Since(began) > 20*slowRequest {
				t.Errorf("after %v the status is %+v", time.Since(began), found)
			}
		}
	})
}

func TestLateEndsLeaveOutOnlyTheUnreadRecords(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{}, echo)
		w2 := l.shown().beside("w2").shown()
		l.until("each has a partition", func() bool { return l.ownsOne() && w2.ownsOne() })
		l.asksAdmin(http.MethodPost, "/functions/test/f/pause", new(adminapi.FunctionChanged))
		l.putFor(idIn(0, 2, 0), "a")
		l.putFor(idIn(1, 2, 0), "a")
		time.Sleep(2 * time.Second)
		answers := time.Now().Add(3 * time.Second)
		l.cluster.ControlKey(kmsg.ListOffsets.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			l.cluster.KeepControl()
			if time.Now().Before(answers) {
				l.cluster.SleepControl(func() { time.Sleep(time.Until(answers)) })
			}
			return nil, nil, false
		})
		found := l.status()
		if len(found.Workers) != 2 || found.Backlog.WaitingInputs != 2 || len(found.Backlog.Missing) != 2 || found.Troubles[0].Kind != adminapi.TroubleNoAnswer {
			t.Errorf("the status is %+v", found)
		}
		time.Sleep(time.Until(answers))
	})
}
