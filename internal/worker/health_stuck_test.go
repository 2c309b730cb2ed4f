package worker

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const stuckWarning = "a partition has records, and is not read"

// openedClients is a hook that collects the clients of a worker.
type openedClients struct{ sync.Map }

func (o *openedClients) OnNewClient(client *kgo.Client) { o.Store(client, true) }

// The clients stop fetching one partition without any error, while the other partition goes on.
func TestAStuckSourceGetsANewReader(t *testing.T) {
	for _, topic := range []string{"in", "app-mailbox"} {
		virtual.Subtest(t, topic, func(t *testing.T) {
			clients := &openedClients{}
			l := newLab(t, setting{change: func(c *Config) { c.ClientOptions = append(c.ClientOptions, kgo.WithHooks(clients)) }}, echo)
			l.up()
			l.settled()
			for client := range clients.Range {
				client.(*kgo.Client).PauseFetchPartitions(map[string][]int32{topic: {0}})
			}
			read, mailed, other := idIn(0, 2, 0), idIn(0, 2, 1), idIn(1, 2, 0)
			l.putFor(read, "a")
			l.mail(0, mailed, "a")
			var want []string
			for i := range 20 {
				l.putFor(other, "b")
				want = append(want, fmt.Sprint(i+1, ":b"))
				time.Sleep(time.Second)
			}
			l.expect(read, "1:a")
			l.expect(mailed, "1:a")
			l.expect(other, want...)
			l.says(stuckWarning, "topic="+topic, "partition=0")
			if problems := l.hindrances(); len(problems) > 0 {
				t.Errorf("the status still has %+v", problems)
			}
		})
	}
}

// The client retries this error without telling anybody, and a new client gets it too.
func TestAStuckSourceIsNamedUntilItMoves(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{partitions: 1, change: func(c *Config) { c.ClientOptions = virtual.ClientOptions() }}, echo).shown()
		fault := l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "in", Err: kerr.ReplicaNotAvailable, Count: -1})
		time.Sleep(time.Second)
		l.put("in", 0, "K", "a")
		for range 3 {
			time.Sleep(2 * control.LongWait)
			if found := l.status(); found.Healthy || !l.isHindered(control.HindranceNotRead, "topic in partition 0") {
				t.Fatalf("the status has %+v", found.Troubles)
			}
		}
		fault.Remove()
		l.expect("K", "1:a")
		if found := l.status(); !found.Healthy {
			t.Errorf("the status still has %+v", found.Troubles)
		}
	})
}

func TestASourceThatWaitsForAReasonIsNotStuck(t *testing.T) {
	causes := map[string]func(*testing.T) *lab{
		"an open transaction": func(t *testing.T) *lab {
			l := newLab(t, setting{partitions: 1}, echo).shown()
			l.block("in", 0)
			l.put("in", 0, "K", "a")
			return l
		},
		"an aborted transaction": func(t *testing.T) *lab {
			l := newLab(t, setting{partitions: 1}, echo).shown()
			l.block("in", 0)()
			return l
		},
		"a compacted end": func(t *testing.T) *lab {
			l := newTableLab(t, tableModule(""))
			l.compactAway("prices", l.put("prices", 0, "A", "price"))
			return l.shown()
		},
	}
	for _, name := range []string{"window", "read-budget", "pending", "table", "time-order", "schema"} {
		causes[name] = func(t *testing.T) *lab {
			l := holds[name].cause(t)
			time.Sleep(time.Second)
			l.put("in", 0, "K", "late")
			return l
		}
	}
	for name, cause := range causes {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := cause(t)
			time.Sleep(25 * time.Second)
			if l.said.has(stuckWarning) {
				t.Errorf("the status has %+v", l.hindrances())
			}
			l.kill()
		})
	}
}

func TestARouteIsNamedOnlyIfItHangs(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		hanging, release := context.WithCancel(t.Context())
		defer release()
		l := newLab(t, setting{partitions: 1}, echo)
		in := &l.module.Ingresses[0]
		in.Routed = true
		l.change = func(c *Config) {
			c.Routes = map[protocol.TypeName]ingress.Route{in.ID: func(r *kgo.Record, to func(protocol.Address, []byte)) error {
				time.Sleep(time.Second)
				if string(r.Key) == "hangs" {
					<-hanging.Done()
				}
				return toItsKey(r, to)
			}}
		}
		l.putMany("in", 0, 25, numbered(1))
		l.up()
		time.Sleep(30 * time.Second)
		if l.said.has(stuckWarning) {
			t.Error("a slow route counts as stuck")
		}
		l.put("in", 0, "hangs", "a")
		time.Sleep(2 * control.LongWait)
		l.says(stuckWarning, "a route of the program does not return")
		release()
		l.expect("hangs", "1:a")
	})
}
