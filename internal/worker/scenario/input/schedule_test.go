package input

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// scheduled is a lab whose module has schedules and no ingress. The virtual clock begins at 2000-01-01T00:00:00Z.
type scheduled struct {
	*lab.Lab
	files atomic.Pointer[module.Module]
}

// withSchedules returns a module without an ingress. A schedule is written as its name, a comma, and its further keys.
func withSchedules(schedules ...string) string {
	parts := strings.Split(lab.Replaced("  id: app\n", "  id: app\n  brokers: localhost:1\n"), "---\n")
	parts = slices.Delete(parts, 2, 3)
	for _, s := range schedules {
		parts = append(parts, "kind: statefun-kafka.v1/schedule\nspec: {function: test/f, id: test/"+s+"}\n")
	}
	return strings.Join(parts, "---\n")
}

// newScheduled starts a worker whose function writes the time of each tick to the egress, and the number of missed times if there are any.
func newScheduled(t *testing.T, schedules ...string) *scheduled {
	s := &scheduled{}
	s.Lab = lab.New(t, lab.Setting{Module: withSchedules(schedules...), Change: func(c *worker.Config) {
		c.Module, c.Reload = s.files.Load(), func() (*module.Module, error) { return s.files.Load(), nil }
		c.SessionTimeout = 30 * time.Second // heartbeats are most of what a virtual hour costs
	}}, func(_ context.Context, call *lab.Call, r *lab.Reply) error {
		for _, argument := range call.Arguments {
			var tick struct {
				Time   string
				Missed int
			}
			if err := json.Unmarshal(argument, &tick); err != nil {
				return err
			}
			r.Egress("test/out", "out", call.Target.ID, strings.TrimSuffix(fmt.Sprint(strings.TrimPrefix(tick.Time, "2000-01-01T"), "/", tick.Missed), "/0"))
		}
		return nil
	})
	s.write(schedules...)
	return s
}

func (s *scheduled) write(schedules ...string) {
	s.files.Store(lab.InProcess(worker.Config{Module: lab.LoadModule(s.T, withSchedules(schedules...)), Functions: wire.InProcess(s.Invoke)}).Module)
}

func (s *scheduled) reload(schedules ...string) {
	s.T.Helper()
	s.write(schedules...)
	if err := lab.Reload(s.Worker.Control(), lab.Patience); err != nil {
		s.T.Fatal(err)
	}
}

// begin starts the worker and waits until the first positions are committed.
func (s *scheduled) begin() {
	s.Shown()
	time.Sleep(2 * time.Second)
}

// at waits until so long after the start of the virtual clock.
func (s *scheduled) at(since string) {
	d, err := time.ParseDuration(since)
	if err != nil {
		s.T.Fatal(err)
	}
	time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).Add(d)))
}

func (s *scheduled) positions() (n int) {
	for key, value := range s.Rows() {
		if task.KindOf(state.Row{Key: []byte(key.Key), Value: value}) == task.RowSchedule {
			n++
		}
	}
	return n
}

// onVirtualClock runs a subtest that cannot wait for its times on the machine's clock.
func onVirtualClock(t *testing.T, name string, test func(*testing.T)) {
	if virtual.Enabled() {
		virtual.Subtest(t, name, test)
	}
}

// arrivals notes each message that the function gets, with its address, its type, its headers and the second of its arrival.
func (s *scheduled) arrivals() *lab.LogBuffer {
	seen, change := &lab.LogBuffer{}, s.Change
	note := func(target protocol.Address, invocation []byte) error {
		_, argument, err := protocol.ParseInvocation(invocation)
		if err != nil {
			return err
		}
		typename, _, value, _ := protocol.ParseTypedValue(argument)
		headers, err := protocol.Metadata(argument)
		fmt.Fprintf(seen, "%s %s %s %s", time.Now().UTC().Format("15:04:05.0"), target.ID, typename, value)
		for _, h := range headers {
			fmt.Fprintf(seen, " %s=%s", h.Key, h.Value)
		}
		fmt.Fprintln(seen)
		return err
	}
	s.Change = func(c *worker.Config) {
		change(c)
		c.Functions = wire.InProcess(func(ctx context.Context, fn protocol.TypeName, request []byte) ([]byte, error) {
			call, _ := lab.ParseCall(request)
			err := lab.Fields(request, func(_ protowire.Number, batch []byte) error {
				return lab.Fields(batch, func(n protowire.Number, invocation []byte) error {
					if n != 3 || !call.Knows("count") {
						return nil
					}
					return note(call.Target, invocation)
				})
			})
			if err != nil {
				return nil, err
			}
			return s.Invoke(ctx, fn, request)
		})
	}
	return seen
}

func TestATickComesOnTimeAndAgainWithTheSameIDAfterAnAbort(t *testing.T) {
	onVirtualClock(t, "abort", func(t *testing.T) {
		s := newScheduled(t, `nightly, cron: "1 1 * * *", zone: Europe/Berlin, to: "report-{time}"`)
		seen := s.arrivals()
		s.begin()
		s.at("59s")
		s.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "app-changelog", Err: kerr.InvalidRecord, Count: 1})
		s.at("70s")
		s.Expect("report-2000-01-01T01:01:00+01:00", "01:01:00+01:00")
		const tick = ` report-2000-01-01T01:01:00+01:00 statefun.schedule/Tick {"schedule":"test/nightly","time":"2000-01-01T01:01:00+01:00","missed":0}` +
			` statefun.kafka/id=test/nightly@2000-01-01T00:01:00Z statefun.kafka/sent=946684860000`
		if got := seen.Tail(10); !strings.HasPrefix(got, "00:01:00.0"+tick) || s.Metric("statefun_worker_transactions_aborted_total") != 1 ||
			strings.Count(got, tick) != strings.Count(got, "report-") {
			t.Errorf("the function got\n%s\nwant at 00:01:00.0, and the same after one abort:\n%s", got, tick)
		}
		found := s.Status()
		if len(found.Schedules) != 1 || !found.Healthy {
			t.Fatalf("the status is %+v", found)
		}
		if one := found.Schedules[0]; one.Last.Format(time.RFC3339) != "2000-01-01T01:01:00+01:00" || one.Next.Format(time.RFC3339) != "2000-01-02T01:01:00+01:00" {
			t.Errorf("the status has the last tick at %v, and the next at %v", one.Last, one.Next)
		}
	})
}

// Whatever keeps a schedule from its times, the key missed decides what becomes of them. The gap lasts from 00:02:10 to the given end.
func TestMissedDecidesAfterAGap(t *testing.T) {
	three := func(more string) (list []string) {
		for _, missed := range []string{"all", "last", "none"} {
			list = append(list, fmt.Sprintf(`%s, cron: "*/2 * * * *", missed: %[1]s%s`, missed, more))
		}
		return list
	}
	gaps := map[string]func(s *scheduled) (end func()){
		"outage": func(s *scheduled) func() { s.KillAndWipe(); return s.Up },
		"stall":  func(s *scheduled) func() { return s.Stall() },
		"pause": func(s *scheduled) func() {
			s.reload(three(", paused: true")...)
			return func() { s.reload(three("")...) }
		},
		"removal": func(s *scheduled) func() {
			s.reload(`other, cron: "0 0 1 1 *"`)
			return func() { s.reload(three("")...) }
		},
	}
	for name, gap := range gaps {
		for end, none := range map[string][]string{"8m20s": {"00:02:00Z", "00:08:00Z/2", "00:10:00Z"}, "9m10s": {"00:02:00Z", "00:10:00Z/3"}} {
			onVirtualClock(t, name+" until "+end, func(t *testing.T) {
				s := newScheduled(t, three("")...)
				s.begin()
				s.at("2m10s")
				resume := gap(s)
				s.at(end)
				resume()
				s.at("10m10s")
				s.Expect("all", "00:02:00Z", "00:04:00Z", "00:06:00Z", "00:08:00Z", "00:10:00Z")
				s.Expect("last", "00:02:00Z", "00:08:00Z/2", "00:10:00Z")
				s.Expect("none", none...)
			})
		}
	}
}

func TestAChangedScheduleContinues(t *testing.T) {
	onVirtualClock(t, "while it runs, the new rule begins now", func(t *testing.T) {
		s := newScheduled(t, `s, cron: "1,9 * * * *", missed: all`)
		s.begin()
		s.at("4m10s")
		s.reload(`s, cron: "1,3,5 * * * *", missed: all`)
		s.at("5m10s")
		s.reload(`s, cron: "5,6 1 * * *", zone: Europe/Berlin, missed: all`)
		s.at("9m10s")
		s.Expect("s", "00:01:00Z", "00:05:00Z", "01:06:00+01:00")
	})
	onVirtualClock(t, "during an outage, a time of both rules is kept", func(t *testing.T) {
		s := newScheduled(t, `s, cron: "3 * * * *", missed: all`)
		s.begin()
		s.Kill()
		s.write(`s, cron: "1,3,4 * * * *", missed: all`)
		s.at("6m")
		s.begin()
		s.Expect("s", "00:03:00Z", "00:04:00Z")
	})
	onVirtualClock(t, "in a pause, the new rule begins with the change", func(t *testing.T) {
		s := newScheduled(t, `s, cron: "30 * * * *", missed: all`)
		s.begin()
		s.at("1m10s")
		s.reload(`s, cron: "* * * * *", missed: all, paused: true`, `new, cron: "* * * * *", missed: all, paused: true`)
		s.at("3m10s")
		s.Expect("s")
		s.reload(`s, cron: "* * * * *", missed: all`, `new, cron: "* * * * *", missed: all`)
		s.at("4m10s")
		s.Expect("s", "00:02:00Z", "00:03:00Z", "00:04:00Z")
		s.Expect("new", "00:04:00Z")
	})
	onVirtualClock(t, "long after its removal, it begins anew", func(t *testing.T) {
		const kept, removed = `kept, cron: "0 0 1 1 *"`, `s, cron: "* * * * *", missed: all`
		s := newScheduled(t, kept, removed)
		s.begin()
		s.at("1m10s")
		s.reload(kept)
		s.at("1h2m10s")
		if n := s.positions(); n != 1 {
			t.Errorf("the changelog has %d positions, want only that of the kept schedule", n)
		}
		s.reload(kept, removed)
		s.at("1h3m10s")
		s.Expect("s", "00:01:00Z", "01:03:00Z")
	})
}

// move gives schedules the position that a worker with another clock, or an old backup, has left.
func (s *scheduled) move(by time.Duration, ids ...string) {
	s.Loop(func(w *worker.Owners) {
		for _, id := range ids {
			t := w.Partitions.Get(router.Partition(id, w.Opened.Plan.Partitions)).Task()
			at := t.Schedules.Position(id)
			at.Next = at.Next.Add(by)
			at.Last = at.Next.Add(-time.Minute)
			if err := t.Schedules.Set(id, at); err != nil {
				s.T.Error(err)
			}
		}
	})
}

func TestAScheduleThatIsAheadOfTheClockRepeatsNoTime(t *testing.T) {
	onVirtualClock(t, "ahead", func(t *testing.T) {
		s := newScheduled(t, `s, cron: "* * * * *"`)
		s.begin()
		s.move(5*time.Minute, "test/s")
		s.at("1m10s")
		s.reload(`s, cron: "0-30 * * * *"`)
		troubles := s.Status().Troubles
		if len(troubles) != 1 || troubles[0].Kind != adminapi.TroubleScheduleAhead || !strings.Contains(troubles[0].What, "test/s sends no tick before 2000-01-01T00:06:00Z") {
			t.Errorf("the troubles are %+v", troubles)
		}
		s.at("6m10s")
		s.Expect("s", "00:06:00Z")
		if found := s.Status(); !found.Healthy {
			t.Errorf("the troubles are %+v", found.Troubles)
		}
	})
}

func TestSchedulesCatchUpOverSeveralRounds(t *testing.T) {
	onVirtualClock(t, "2,500 minutes", func(t *testing.T) {
		s := newScheduled(t, `all, cron: "* * * * *"`, `last, cron: "* * * * *", missed: last`)
		s.begin()
		s.move(-2500*time.Minute, "test/all", "test/last")
		var want []string
		for n := -2499; n <= 0; n++ {
			want = append(want, strings.TrimPrefix(time.Date(2000, 1, 1, 0, n, 0, 0, time.UTC).Format(time.RFC3339), "2000-01-01T"))
		}
		s.Expect("all", want...)
		s.Expect("last", "00:00:00Z/2499")
		if missed, overdue := s.Metric("statefun_schedule_missed_total", "schedule", "test/last"), s.Metric("statefun_schedule_overdue_seconds"); missed != 2499 || overdue != 0 {
			t.Errorf("the metrics have %v missed times, and %v overdue seconds", missed, overdue)
		}
	})
}
