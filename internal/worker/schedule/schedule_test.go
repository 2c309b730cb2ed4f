package schedule

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// lab is a Scheduler with the one partition of its application. The test moves the time.
type lab struct {
	*Scheduler
	t      *testing.T
	module *module.Module
	now    time.Time
	task   *task.Task // nil: another worker has the partition
	full   bool
	ticks  map[string][]string // their planned times, by the name of the schedule
}

var midnight = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func spec(name, cron, zone, missed string) module.Schedule {
	return module.Schedule{
		ID: protocol.TypeName{Namespace: "test", Name: name}, Function: protocol.TypeName{Namespace: "test", Name: "f"}, To: name, Cron: cron, Zone: zone, Missed: missed,
	}
}

// newLab returns a lab whose schedules have begun at now.
func newLab(t *testing.T, now time.Time, schedules ...module.Schedule) *lab {
	log := slog.New(slog.DiscardHandler)
	store, err := state.Open(state.Options{Dir: "state", FS: vfs.NewMem(), ApplicationID: "app", Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	l := &lab{t: t, module: &module.Module{Schedules: schedules}, now: now, ticks: map[string][]string{}}
	l.task = task.New(task.Config{Store: store.Partition(0), Registry: states.NewRegistry(), Held: func(int64) {}})
	l.Scheduler = New(Config{
		Partitions: 1, Task: func(int32) *task.Task { return l.task }, Tasks: slices.Values([]*task.Task{l.task}), Full: func() bool { return l.full },
		Messages:   router.NewSender(router.SenderConfig{Partitions: 1, Collect: l.collect, Written: prometheus.NewCounter(prometheus.CounterOpts{})}),
		Registerer: prometheus.NewRegistry(), Log: log,
	})
	l.runAfter(0)
	return l
}

func (l *lab) collect(_ int32, r *kgo.Record) {
	e, _ := protocol.ParseEnvelope(r.Value)
	_, argument, _ := protocol.ParseInvocation(e.Invocation)
	_, _, value, _ := protocol.ParseTypedValue(argument)
	var tick struct{ Time string }
	if err := json.Unmarshal(value, &tick); err != nil {
		l.t.Fatal(err)
	}
	l.ticks[e.Target.ID] = append(l.ticks[e.Target.ID], tick.Time)
}

func (l *lab) runAfter(d time.Duration) {
	l.t.Helper()
	l.now = l.now.Add(d)
	if err := l.Run(l.module, l.now); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) expect(name string, times ...string) {
	l.t.Helper()
	if !slices.Equal(l.ticks[name], times) {
		l.t.Errorf("schedule %s has sent %q, want %q", name, l.ticks[name], times)
	}
}

// metric returns the sum of a counter or a gauge over all schedules.
func (l *lab) metric(name string) (sum float64) {
	families, _ := l.Registerer.(*prometheus.Registry).Gather()
	for _, family := range families {
		for _, m := range family.Metric {
			if family.GetName() == name {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return sum
}

func TestSchedulesFollowTheChangesOfTheClock(t *testing.T) {
	for _, c := range []struct{ zone, change, daily, once, often string }{
		{"Europe/Berlin", "2024-03-31T01:00:00Z", "15 2", "03-31T03:00+02:00", "03-31T01:45+01:00 03-31T03:00+02:00 03-31T03:15+02:00"},
		{"Europe/Berlin", "2024-10-27T01:00:00Z", "45 2", "10-27T02:45+02:00", "10-27T02:45+02:00 10-27T02:15+01:00 10-27T02:45+01:00"},
		{"Australia/Lord_Howe", "2024-10-05T15:30:00Z", "15 2", "10-06T02:30+11:00", "10-06T01:45+10:30 10-06T02:30+11:00 10-06T02:45+11:00"},
		{"Australia/Lord_Howe", "2024-04-06T15:00:00Z", "45 1", "04-07T01:45+11:00", "04-07T01:45+11:00 04-07T01:45+10:30 04-07T02:15+10:30"},
		{"America/Santiago", "2024-09-08T04:00:00Z", "15 0", "09-08T01:00-03:00", "09-07T23:45-04:00 09-08T01:00-03:00 09-08T01:15-03:00"},
		{"America/Santiago", "2024-04-07T03:00:00Z", "45 23", "04-06T23:45-03:00", "04-06T23:45-03:00 04-06T23:15-04:00 04-06T23:45-04:00"},
	} {
		t.Run(c.zone+" "+c.change, func(t *testing.T) {
			change, err := time.Parse(time.RFC3339, c.change)
			if err != nil {
				t.Fatal(err)
			}
			whole := func(short string) (times []string) {
				for one := range strings.FieldsSeq(short) {
					times = append(times, "2024-"+one[:11]+":00"+one[11:])
				}
				return times
			}
			often := whole(c.often)
			last, err := time.Parse(time.RFC3339, often[len(often)-1])
			if err != nil {
				t.Fatal(err)
			}
			l := newLab(t, change.Add(-16*time.Minute), spec("daily", c.daily+" * * *", c.zone, module.MissedLast), spec("often", "15,45 * * * *", c.zone, module.MissedLast))
			for l.now.Before(last) {
				l.runAfter(time.Minute)
			}
			l.expect("daily", whole(c.once)...)
			l.expect("often", often...)
		})
	}
}

func TestAFullTransactionDelaysOnlyMissedTicks(t *testing.T) {
	l := newLab(t, midnight.Add(-time.Hour), spec("behind", "* * * * *", "UTC", module.MissedAll), spec("punctual", "1 0 * * *", "UTC", module.MissedNone))
	l.full = true
	l.runAfter(time.Hour + 70*time.Second)
	l.expect("punctual", "2000-01-01T00:01:00Z")
	l.expect("behind")
	l.full = false
	l.runAfter(0)
	if n := len(l.ticks["behind"]); n != 61 {
		t.Errorf("%d missed ticks are sent, want 61", n)
	}
}

func TestARoundOfCatchingUpIsBounded(t *testing.T) {
	l := newLab(t, midnight, spec("all", "* * * * *", "UTC", module.MissedAll), spec("last", "* * * * *", "UTC", module.MissedLast))
	l.runAfter(2500 * time.Minute)
	passed := l.metric("statefun_schedule_ticks_total") + l.metric("statefun_schedule_missed_total")
	if overdue := l.metric("statefun_schedule_overdue_seconds"); passed != catchUpAtOnce+2 || overdue < 3900*60 {
		t.Errorf("one round has passed %v times, and %v seconds are overdue", passed, overdue)
	}
	if _, due := l.DueBy(l.now); !due {
		t.Error("no further round is due")
	}
}

func TestOnlyTheOwnerOfItsPartitionSendsATick(t *testing.T) {
	l := newLab(t, midnight, spec("s", "* * * * *", "UTC", module.MissedAll))
	l.runAfter(time.Minute)
	l.task = nil
	l.runAfter(time.Minute)
	l.expect("s", "2000-01-01T00:01:00Z")
	if at, due := l.DueBy(l.now.Add(time.Hour)); due {
		t.Errorf("the former owner wakes at %v", at)
	}
}

// An older worker takes "*/1" for a restriction and plans a tick on every day. The partition may go back and forth between both versions.
func TestThePositionOfAnOlderWorkerGivesNoTickOnAWrongDayAndLosesNone(t *testing.T) {
	const day = 24 * time.Hour
	l := newLab(t, midnight, spec("s", "0 3 */1 * mon", "UTC", module.MissedAll)) // a Saturday
	older := func(nextDay int) {
		next := time.Date(2000, 1, nextDay, 3, 0, 0, 0, time.UTC)
		if err := l.task.Schedules.Set("test/s", task.SchedulePosition{Rule: "0 3 */1 * mon UTC", Last: next.Add(-day), Next: next}); err != nil {
			t.Fatal(err)
		}
	}
	older(1)
	l.runAfter(3 * day) // Saturday's time and Monday's are overdue
	older(4)
	l.runAfter(0)
	l.runAfter(5 * day)
	older(10)
	l.runAfter(day + 3*time.Hour)
	l.expect("s", "2000-01-03T03:00:00Z", "2000-01-10T03:00:00Z")
}
