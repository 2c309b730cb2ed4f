package worker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

const statesArrival = "  backlogOrder: arrival\n"

// sensors has functions with one state, whose TTL is ten minutes. A message is a list of commands.
type sensors struct {
	*lab
	done    atomic.Int64 // commands "end"
	failing atomic.Bool
	runs    atomic.Bool // the functions are workflows
}

func newSensors(t *testing.T, module string) *sensors {
	s := &sensors{}
	pager := memnet.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(pager.Close)
	module += fmt.Sprintf("---\nkind: statefun-kafka.v1/http-egress\nspec: {id: test/bank, url: %q}\n", pager.URL+"/")
	s.lab = newLab(t, setting{module: module, topics: []string{"pay", "other", "prices"}, change: func(c *Config) {
		c.Functions = wire.InProcess(s.invoke)
	}}, echo)
	return s
}

func (s *sensors) invoke(_ context.Context, _ protocol.TypeName, request []byte) ([]byte, error) {
	c, err := parseCall(request)
	switch {
	case err != nil:
		return nil, err
	case s.failing.Load():
		return nil, errors.New("not yet")
	case s.runs.Load() && !c.knows("journal"):
		return missingOf(workflow.JournalType, "journal"), nil
	case !c.knows("muted"):
		return missingFor("muted", 10*time.Minute), nil
	}
	var r reply
	for _, a := range c.arguments {
		commands := strings.Trim(string(a), `"`) // web clients send JSON
		if strings.HasPrefix(commands, "{") {    // a tick
			commands = "after 2s end"
		}
		s.obey(c.target, commands, &r)
	}
	return r.bytes(), nil
}

// obey runs commands up to the first one that sends the rest.
func (s *sensors) obey(self protocol.Address, commands string, r *reply) {
	switch word, rest, _ := strings.Cut(commands, " "); word {
	case "mute":
		r.set("muted", "yes")
		s.obey(self, rest, r)
	case "page":
		r.request("pages", "hot")
		s.obey(self, rest, r)
	case "slowly":
		time.Sleep(40 * time.Second)
		r.send(self, rest)
	case "forward":
		r.send(protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "g"}, ID: self.ID}, rest)
	case "backdate":
		r.at(self, rest, time.Now().Add(-24*time.Hour))
	case "after":
		length, rest, _ := strings.Cut(rest, " ")
		delay, _ := time.ParseDuration(length)
		r.delay(self, rest, int(delay.Milliseconds()), "")
	case "end":
		s.done.Add(1)
	}
}

func (s *sensors) await() {
	s.t.Helper()
	s.until("the commands end", func() bool { return s.done.Load() > 0 })
	time.Sleep(time.Second)
}

// expectNote checks that the worker has one note, of a kind and with some texts. With no texts, it must have none.
func (l *lab) expectNote(kind string, texts ...string) {
	l.t.Helper()
	notes, err := l.worker.Control().Notes(l.t.Context())
	if err != nil || len(notes) != min(len(texts), 1) {
		l.t.Fatalf("the notes are %+v (%v), want %q", notes, err, texts)
	}
	for _, text := range texts {
		if n := notes[0]; n.Kind != kind || !strings.Contains(n.What+n.Why+n.Advice, text) {
			l.t.Errorf("%+v is no %s with %q", n, kind, text)
		}
	}
}

func TestABacklogThatOutlastsATTLOrADelayIsNamed(t *testing.T) {
	for name, c := range map[string]struct {
		order, commands string
		age             time.Duration
		want            []string
	}{
		"a TTL":            {"", "mute end", time.Hour, []string{"test/f", `"muted", which is 10m0s`, "1h0m", `"time"`, `"arrival"`}},
		"a delay":          {"", "after 2s end", time.Hour, []string{"test/f", "a delay of 2s"}},
		"forwarded":        {"", "forward mute end", time.Hour, []string{"test/g", "muted"}},
		"for all topics":   {"  timersWaitFor: application\n", "mute end", time.Hour, []string{"test/f"}},
		"a longer TTL":     {"", "mute end", 5 * time.Minute, nil},
		"a restart":        {"", "mute after 2s end", 30 * time.Second, nil},
		"neither":          {"", "end", time.Hour, nil},
		"a stated arrival": {statesArrival, "mute after 2s end", time.Hour, nil},
		"by time":          {byTime, "mute after 2s end", time.Hour, nil},
		"by the clock":     {"  timersWait: 0s\n", "mute after 2s end", time.Hour, nil},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			s := newSensors(t, shopModule(c.order))
			s.putAt(time.Now().Add(-c.age), "in", 0, "A", c.commands)
			s.up()
			s.await()
			s.expectNote(control.NoteBacklogOrder, c.want...)
		})
	}
}

func TestOldTimesWithoutABacklogGetNoNote(t *testing.T) {
	for name, c := range map[string]struct {
		commands   string
		age, takes time.Duration
	}{
		"a slow producer's clock": {"mute forward mute after 2s end", time.Hour, 0},
		"a date in the past":      {"backdate mute after 2s end", 0, 0},
		"a long loop":             {"slowly slowly after 2s end", 0, 80 * time.Second},
		"a retry loop":            {"after 40s after 40s after 2s end", 0, 80 * time.Second},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			s := newSensors(t, shopModule(""))
			s.up()
			time.Sleep(6 * time.Second)
			s.putAt(time.Now().Add(-c.age), "in", 0, "A", c.commands)
			time.Sleep(c.takes)
			s.await()
			s.expectNote("")
		})
	}
}

func TestOnlyTheMessagesBehindAFailingOneHaveALag(t *testing.T) {
	for _, behind := range []bool{false, true} {
		virtual.Subtest(t, fmt.Sprint("behind=", behind), func(t *testing.T) {
			s := newSensors(t, strings.Replace(shopModule(""), "  functions: test/*\n", "  functions: test/*\n  maxNumBatchRequests: 1\n", 1))
			s.up()
			s.failing.Store(true)
			s.putFor("A", "after 2s end")
			var want []string
			if behind {
				s.putFor("A", "after 3s nothing")
				want = []string{"a delay of 3s"}
			}
			time.Sleep(70 * time.Second)
			s.failing.Store(false)
			time.Sleep(time.Minute) // the longest backoff
			s.await()
			s.expectNote(control.NoteBacklogOrder, want...)
		})
	}
}

func TestCallsThatGoByTheClockInBothOrdersGetNoNote(t *testing.T) {
	const everyMinute = "---\nkind: statefun-kafka.v1/schedule\nspec: {function: test/f, id: test/tick, cron: '* * * * *', missed: all}\n"
	put := func(s *sensors) { s.putFor("A", "after 2s end") }
	for name, c := range map[string]struct {
		module string
		send   func(*sensors)
		want   []string
	}{
		"a record, for comparison": {moduleText, put, []string{"a delay of 2s"}},
		"a workflow":               {moduleText, func(s *sensors) { s.runs.Store(true); put(s) }, nil},
		"a web request": {webModule, func(s *sensors) {
			s.gets(s.asks("POST", "/test/f/A", `"after 2s end"`, "Prefer", "wait=1"), http.StatusAccepted, "")
		}, nil},
		"a schedule": {moduleText + everyMinute, func(*sensors) { time.Sleep(time.Minute) }, nil},
	} {
		onVirtualClock(t, name, func(t *testing.T) {
			s := newSensors(t, strings.Replace(c.module, "  functions: test/*\n", "  functions: test/*\n  maxNumBatchRequests: 1\n", 1))
			s.failing.Store(true)
			s.up()
			s.settled()
			c.send(s)
			c.send(s) // This message waits behind the failing one.
			time.Sleep(70 * time.Second)
			s.failing.Store(false)
			time.Sleep(time.Minute) // the longest backoff
			s.until("both timers fire", func() bool { return s.done.Load() >= 2 })
			s.expectNote(control.NoteBacklogOrder, c.want...)
		})
	}
}

func TestTheOldRowsOfATableGetNoNoteBesideABacklog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newSensors(t, tableModule(""))
		s.putAt(time.Now().Add(-24*time.Hour), "prices", 0, "A", "mute nothing")
		s.putAt(time.Now().Add(-24*time.Hour), "prices", 1, "B", "mute nothing")
		s.putAt(time.Now().Add(-time.Hour), "in", 0, "C", "end")
		s.up()
		s.await()
		s.expectNote("")
	})
}

func TestByTimeOldTimesWithoutABacklogMoveNoTTL(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newSensors(t, shopModule(byTime))
		s.up()
		time.Sleep(6 * time.Second)
		s.putAt(time.Now().Add(-time.Hour), "in", 0, "A", "mute page end")
		s.await()
		if s.hasNote(control.NoteMovedTTL, "test/f") {
			t.Error("a TTL counts as moved, although it starts at the record's arrival without a request too")
		}
	})
}

func TestATimerThatAnOutageHasDelayedHasALag(t *testing.T) {
	for outage, want := range map[time.Duration][]string{10 * time.Second: nil, 2 * time.Minute: {"a delay of 2s"}} {
		virtual.Subtest(t, outage.String(), func(t *testing.T) {
			s := newSensors(t, shopModule(""))
			s.up()
			s.putFor("A", "after 3s after 2s end")
			time.Sleep(2 * time.Second)
			s.kill()
			time.Sleep(outage)
			s.up()
			s.await()
			s.expectNote(control.NoteBacklogOrder, want...)
		})
	}
}

func TestAReloadThatStatesArrivalEndsTheNoteAndChangesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShop(t, "")
		file := newModuleFile(s.lab, at(s.lab.serve(), shopModule("")))
		s.putAt(time.Now().Add(-time.Hour), "in", 0, "A", "order")
		s.up()
		s.until("the backlog is named", func() bool { return s.hasNote(control.NoteBacklogOrder, "test/f") })
		file.write(strings.Replace(file.text, "  id: app\n", "  id: app\n"+statesArrival, 1))
		if done := file.reload(s.lab); done.Applied || len(done.Changes) > 0 || done.Problem != "" {
			t.Errorf("the reload has found a difference: %+v", done)
		}
		s.expectNote("")
	})
}

func TestByTimeATTLThatARequestHasMovedIsNamed(t *testing.T) {
	for name, c := range map[string]struct {
		order, commands string
		age             time.Duration
		want            []string
	}{
		"moved":         {byTime, "mute page end", time.Hour, []string{"test/f", `"muted", which is 10m0s`, "another function"}},
		"moved by less": {byTime, "mute page end", 5 * time.Minute, nil},
		"no request":    {byTime, "mute end", time.Hour, nil},
		"no write":      {byTime, "page end", time.Hour, nil},
		"by arrival":    {statesArrival, "mute page end", time.Hour, nil},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			s := newSensors(t, shopModule(c.order))
			s.putAt(time.Now().Add(-c.age), "in", 0, "A", c.commands)
			s.up()
			s.await()
			s.expectNote(control.NoteMovedTTL, c.want...)
		})
	}
}

func TestByTimeATimeoutOfABacklogThatPrecedesAReplyIsNamed(t *testing.T) {
	named := []string{"timeouts of test/f", "replies of test/check", "a delay of 2s", "remove test/check from timesOut"}
	for name, c := range map[string]struct {
		module string
		want   []string
	}{
		"timed out":  {quotesModule(byTime, "test/check, test/bill") + timesOut("test/check"), named},
		"awaited":    {quotesModule(byTime, "test/check, test/f, test/bill") + timesOut("test/quote"), nil},
		"by arrival": {quotesModule(statesArrival, "test/check, test/bill") + timesOut("test/check"), nil},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			q := &quotes{}
			q.lab = newLab(t, setting{module: c.module, topics: []string{"pay", "other"}}, q.answer)
			q.putAt(time.Now().Add(-time.Minute), "in", 0, "A", "check B")
			q.up()
			time.Sleep(5 * time.Second)
			if c.want != nil {
				q.expect("A", "1:check", "2:due", "3:reply")
			} else {
				q.expect("A", "1:check", "2:reply", "3:due")
			}
			q.expectNote(control.NoteEarlyTimeout, c.want...)
		})
	}
}

func TestByTimeALiveTimeoutGetsNoNote(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		q := newQuotes(t, quotesModule(byTime, "test/quote, test/bill")+timesOut("test/quote"))
		id, _ := q.ask("quote", 0)
		q.expect(id, "1:quote", "2:due", "3:reply")
		q.expectNote("")
	})
}

func TestByTimeSlowCallsThatMakeTimersLateAreNamed(t *testing.T) {
	for cost, want := range map[time.Duration][]string{0: nil, 90 * time.Millisecond: {"of test/f to its own address", "calls are slow", "Make the calls faster"}} {
		virtual.Subtest(t, cost.String(), func(t *testing.T) {
			var due atomic.Int64
			l := newLab(t, setting{module: shopModule(byTime), topics: []string{"pay", "other"}}, func(_ context.Context, c *callOf, r *reply) error {
				for _, a := range c.arguments {
					millis, err := strconv.ParseInt(string(a), 10, 64)
					if err != nil {
						due.Add(1)
						continue
					}
					time.Sleep(cost)
					r.at(c.target, "due", time.UnixMilli(millis).Add(5*time.Second))
				}
				return nil
			})
			var records []*kgo.Record
			for at := time.Now().Add(-time.Hour); len(records) < 300; at = at.Add(100 * time.Millisecond) {
				records = append(records, &kgo.Record{Topic: "in", Key: []byte("A"), Value: fmt.Append(nil, at.UnixMilli()), Timestamp: at})
			}
			if err := l.manual.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			l.up()
			time.Sleep(300 * cost)
			l.until("the timers have come", func() bool { return due.Load() == 300 })
			time.Sleep(time.Second)
			l.expectNote(control.NoteOutOfOrder, want...)
		})
	}
}
