package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const pricesTopic = "    - {topic: prices, first: true, valueType: test/command, targets: [test/f], invalidRecordHandling: {type: skip}}\n"

// tableModule has the table prices beside the topic in. Both feed test/f.
func tableModule(application string) string {
	return replaced("  id: app\n", "  id: app\n"+application, moreTopic, pricesTopic+moreTopic)
}

func newTableLab(t *testing.T, text string) *lab {
	return newLab(t, setting{module: text, topics: []string{"prices"}}, relay)
}

// withhold lets all fetches of a topic fail until the returned function is called.
func (l *lab) withhold(topic string) (end func()) {
	return l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: topic, Err: kerr.TopicAuthorizationFailed, Count: -1}).Remove
}

// sell writes a price and then a sale for each combination of their partitions and the article's. Half of the sales go through another address.
func (l *lab) sell(round int) (check func()) {
	var ids []string
	for i := range int32(16) {
		id := idIn(i&1, 2, 1+16*round+int(i))
		ids = append(ids, id)
		l.put("prices", i>>1&1, id, "price")
		if from := i >> 2 & 1; i < 8 {
			l.put("in", from, id, "sale")
		} else {
			l.put("in", from, idIn(from, 2, 0), ">"+id+":sale")
		}
	}
	return func() {
		l.t.Helper()
		for _, id := range ids {
			l.expect(id, "1:price", "2:sale")
		}
	}
}

func TestASaleComesBehindItsPrice(t *testing.T) {
	troubles := map[string]func(l, w2 *lab) (end func()){
		"none":      func(_, _ *lab) func() { return func() {} },
		"take-over": func(_, w2 *lab) func() { w2.kill(); return func() {} },
		"freeze":    func(_, w2 *lab) func() { return w2.stall() },
		"network":   func(l, _ *lab) func() { l.network.freeze(); return l.network.thaw },
		"outage":    func(l, w2 *lab) func() { l.kill(); w2.killAndWipe(); return func() { l.start(); w2.start() } },
	}
	for name, begin := range troubles {
		for _, late := range []string{"prices", "app-mailbox"} {
			virtual.Subtest(t, name+", and "+late+" is late", func(t *testing.T) {
				l := newTableLab(t, tableModule(""))
				check := l.sell(0)
				l.up()
				check()
				w2, _, _ := (&shop{lab: l}).second()
				release := l.withhold(late)
				time.Sleep(time.Second)
				end := begin(l, w2)
				check = l.sell(1)
				time.Sleep(time.Second)
				end()
				time.Sleep(8 * time.Second)
				release()
				check()
			})
		}
	}
}

// The owner has read the price, and dies in its call. The next owner gets the mailbox before the table.
func TestASaleStaysBehindAPriceThatIsReadAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newTableLab(t, tableModule(""))
		l.up()
		w2, near, far := (&shop{lab: l}).second()
		id := idIn(far, 2, 0)
		w2.become(newGate(id).behind(relay))
		l.put("prices", far, id, "price")
		l.put("in", near, id, "sale")
		time.Sleep(500 * time.Millisecond)
		w2.kill()
		release := l.withhold("prices")
		l.until("the partition is taken over", func() bool { return l.metric("statefun_worker_partitions", "stage", "running") == 2 })
		time.Sleep(time.Second)
		release()
		l.expect(id, "1:price", "2:sale")
	})
}

func TestATableLoadsWhateverIsAtItsEnd(t *testing.T) {
	must := func(l *lab, err error) {
		if err != nil {
			l.t.Fatal(err)
		}
	}
	ends := map[string]func(*lab){
		"nothing":           func(*lab) {},
		"a row":             func(l *lab) { l.put("prices", 0, "B", "price") },
		"a marker":          func(l *lab) { l.block("prices", 0)() },
		"an invalid record": func(l *lab) { must(l, l.manual.ProduceSync(l.t.Context(), &kgo.Record{Topic: "prices"}).FirstErr()) },
		"deleted records": func(l *lab) {
			below := kadm.Offsets{}
			below.AddOffset("prices", 0, l.put("prices", 0, "B", "price")+1, -1)
			_, err := l.admin.DeleteRecords(l.t.Context(), below)
			must(l, err)
		},
		"a compacted record": func(l *lab) { l.compactAway("prices", l.put("prices", 0, "B", "gone")) },
	}
	for name, write := range ends {
		for _, start := range []string{"earliest", "latest"} {
			virtual.Subtest(t, name+" from "+start, func(t *testing.T) {
				l := newTableLab(t, strings.Replace(tableModule("  timersWait: 0s\n"), "earliest", start, 1))
				write(l)
				for _, id := range []string{"first", "again"} {
					l.up()
					began := time.Now()
					l.putFor(id, "sale")
					l.expect(id, "1:sale")
					if waited := time.Since(began); waited > 3*time.Second {
						t.Errorf("the sale has waited for %v", waited)
					}
					l.killAndWipe()
				}
			})
		}
	}
}

func TestARowInTroubleHoldsOnlyItsAddress(t *testing.T) {
	for _, trouble := range []string{"fails", "hangs", "is paused"} {
		virtual.Subtest(t, trouble, func(t *testing.T) {
			l, g := newTableLab(t, tableModule("")), newGate("bad")
			var mended atomic.Bool
			l.become(func(ctx context.Context, call *callOf, r *reply) error {
				if trouble == "fails" && call.target.ID == "bad" && !mended.Load() {
					return errors.New("not today")
				}
				return g.behind(relay)(ctx, call, r)
			})
			l.up()
			if trouble == "is paused" {
				l.operator("bad", control.Change{Action: control.ActionPause})
			}
			w2, _, _ := (&shop{lab: l}).second()
			began := time.Now()
			l.put("prices", 0, "bad", "price")
			l.put("prices", 1, "bad", "price")
			l.putFor("bad", "sale")
			l.sell(0)()
			if waited := time.Since(began); waited > 8*time.Second {
				t.Errorf("the other sales have waited for %v", waited)
			}
			w2.kill()
			l.until("the partition is taken over", func() bool { return l.owns(0, 1) })
			mended.Store(true)
			g.open()
			if trouble == "is paused" {
				l.operator("bad", control.Change{Action: control.ActionResume})
			}
			l.expect("bad", "1:price", "2:price", "3:sale")
		})
	}
}

func TestATableThatIsAlwaysBehindHoldsOtherTopicsByItsLag(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newTableLab(t, tableModule(""))
		l.become(func(ctx context.Context, call *callOf, r *reply) error {
			time.Sleep(300 * time.Millisecond)
			return echo(ctx, call, r)
		})
		l.up()
		for i := range 120 {
			l.put("prices", 0, fmt.Sprint(i), "price")
			l.put("in", 1, fmt.Sprint(i), "sale")
			time.Sleep(100 * time.Millisecond)
		}
		outputs := l.outputs()
		for i := range 100 {
			if got := outputs[fmt.Sprint(i)]; !slices.Equal(got, []string{"1:price", "2:sale"}) {
				t.Errorf("article %d has got %v", i, got)
			}
		}
		if list := l.hindrances(); len(list) > 0 {
			t.Errorf("the status has %v", list)
		}
	})
}

// The table is not the deadline's concern, but the payment behind the table is.
func TestTheWaitForATableIsShownAndHoldsTimers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, text := &shop{}, strings.Replace(shopModule("  timersWait: 3s\n"), "topic: other,", "topic: other, first: true,", 1)
		s.lab = newLab(t, setting{module: text, topics: []string{"pay", "other"}}, s.serve).shown()
		s.order("A")
		unblock := s.block("other", 1)
		s.pay("A")
		time.Sleep(time.Second)
		if found := s.status(); !found.Healthy || found.Backlog.Loading() != "other topics wait for the table other" {
			t.Errorf("the status is %+v", found)
		}
		time.Sleep(70 * time.Second)
		s.says("other topics wait for a table", "topic other partition 1")
		if !s.isHindered(control.HindranceTableLoads, "table other") || !s.isHindered(control.HindranceOpenTransaction, "topic other") {
			t.Errorf("the wait is not shown: %v", s.hindrances())
		}
		if seconds := s.metric(topicWaited, "topic", "pay", "reason", "table"); seconds < 70 {
			t.Errorf("the metric has %v s", seconds)
		}
		s.expect("A", "1:order")
		unblock()
		s.expect("A", "1:order", "2:pay", "3:due")
		if found := s.status(); found.Backlog.Loading() != "" || s.isHindered(control.HindranceTableLoads, "") {
			t.Errorf("the status is %+v", found)
		}
	})
}

func TestATableOfAnotherClusterGoesFirst(t *testing.T) {
	for _, wait := range []string{"1min", "0s"} {
		virtual.Subtest(t, "timersWait "+wait, func(t *testing.T) {
			a := newAway(t)
			text := awayModule(a.address(), "  timersWait: "+wait+"\n", "startupPosition: {type: earliest}")
			at := strings.LastIndex(text, moreTopic) + len(moreTopic)
			l := twoClusters(t, a, text[:at]+"      first: true\n"+text[at:], "", echo)
			l.up()
			_, near, far := (&shop{lab: l}).second()
			id := idIn(near, 2, 0)
			a.cutOff()
			a.put("in", far, id, "price")
			l.put("in", near, id, "sale")
			time.Sleep(2 * control.LongWait)
			l.says("other topics wait for a table", "the end of topic test/away:in partition 0 and 1 more is unknown")
			a.come()
			l.expect(id, "1:price", "2:sale")
		})
	}
}

func TestATableWithoutALeaderOrWithANewPartitionGoesFirst(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newTableLab(t, tableModule(""))
		l.up()
		fault := l.withoutLeader("prices")
		l.growTo("prices", 3)
		l.put("prices", 2, "A", "price")
		l.putFor("A", "sale")
		time.Sleep(2 * control.LongWait)
		l.says("other topics wait for a table", "is unknown")
		fault.Remove()
		l.expect("A", "1:price", "2:sale")
	})
}

func TestAReloadAddsATableAndEndsTheWaitForIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newTableLab(t, moduleText)
		f := newModuleFile(l, at(l.serve(), moduleText))
		l.up()
		release := l.withhold("prices")
		f.change(moreTopic, pricesTopic+moreTopic)
		check := l.sell(0)
		time.Sleep(time.Second)
		release()
		check()
		l.block("prices", 0)
		l.putFor("A", "sale")
		time.Sleep(2 * control.LongWait)
		l.says("other topics wait for a table")
		f.change("first: true, ", "")
		l.expect("A", "1:sale")
	})
}

// compactAway lets fetches find no record in a table up to the last offset of its partition 0, as on brokers that also compact the end of a log.
func (l *lab) compactAway(topic string, last int64) {
	id := l.cluster.TopicInfo(topic).TopicID
	l.cluster.ControlKey(int16(kmsg.Fetch), func(request kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		r := request.(*kmsg.FetchRequest)
		if len(r.Topics) != 1 || r.Topics[0].TopicID != id {
			return nil, nil, false
		}
		if r.MaxWaitMillis > 0 { // a reader gets nothing
			return nil, nil, true
		}
		p, answer := kmsg.NewFetchResponseTopicPartition(), r.ResponseKind().(*kmsg.FetchResponse)
		p.HighWatermark, p.LastStableOffset = last+1, last+1
		answer.Topics = []kmsg.FetchResponseTopic{{TopicID: id, Partitions: []kmsg.FetchResponseTopicPartition{p}}}
		return answer, nil, true
	})
}
