// Package schedule sends the ticks of the module's schedules.
//
// A schedule belongs to the partition that its id decides, and only the owner of that partition sends its ticks. The owner writes the new
// position and sends the ticks in one step of the loop, so both are in one transaction. Nothing else remembers what was sent: after an abort or
// a take-over the task has the committed position again, and the ticks are sent again with the same ids.
package schedule

import (
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/cron"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

const (
	// TickType is the type of the messages that a schedule sends.
	TickType = "statefun.schedule/Tick"
	// onTimeFor is how late a tick may be before its time counts as missed. That covers a take-over, and no two times of a schedule are closer.
	onTimeFor = time.Minute
	// catchUpAtOnce bounds the overdue times that one round of housekeeping sends or counts, beyond the first time of each schedule.
	catchUpAtOnce = 1000
	// forgetScheduleAfter is how long the next time of a removed schedule must be overdue before its position is deleted. The position cannot be
	// deleted at once, because during a deployment the partition may pass through a worker whose module does not have the schedule yet.
	forgetScheduleAfter = time.Hour
)

// schedule is a schedule of the module with its parsed expression.
type schedule struct {
	*module.Schedule
	id        string
	rule      string
	times     *cron.Times
	zone      *time.Location
	partition int32
}

// adopt returns the position from which the schedule continues. A new schedule begins now. So does a changed one, unless the former rule has an
// overdue time: then the new rule counts from that time, or a change during an outage would lose the ticks that both rules have.
func (s *schedule) adopt(at task.SchedulePosition, now time.Time) task.SchedulePosition {
	if at.Rule == s.rule {
		return at
	}
	from := now
	if isDue(at.Next, now) {
		from = at.Next.Add(-time.Second)
	}
	if at.Last.After(from) { // the clock was set back
		from = at.Last
	}
	at.Rule, at.Next = s.rule, s.times.Next(from)
	return at
}

// isDue reports whether a planned time has come. The zero time stands for none.
func isDue(planned, now time.Time) bool { return !planned.IsZero() && !planned.After(now) }

func isMissed(planned, now time.Time) bool { return now.Sub(planned) >= onTimeFor }

// sends reports whether a due time gets a tick, or is left out. The argument following is the planned time after it.
func (s *schedule) sends(planned, following, now time.Time) bool {
	switch s.Missed {
	case module.MissedAll:
		return true
	case module.MissedNone:
		return !isMissed(planned, now)
	}
	return !isDue(following, now)
}

// tick returns the message for a planned time. Its id has the time in UTC, so that a changed zone does not change the id.
func (s *schedule) tick(planned time.Time, missed int64) (protocol.Envelope, error) {
	local := planned.In(s.zone).Format(time.RFC3339)
	value, err := json.Marshal(struct {
		Schedule string `json:"schedule"`
		Time     string `json:"time"`
		Missed   int64  `json:"missed"`
	}{s.id, local, missed})
	identity := protocol.Identified(s.id+"@"+planned.UTC().Format(time.RFC3339), planned)
	return protocol.Envelope{
		Target:     protocol.Address{Type: s.Function, ID: strings.ReplaceAll(s.To, module.ToTime, local)},
		Invocation: protocol.AppendIngressInvocation(nil, TickType, value, identity...),
	}, err
}

// describe returns the schedule as operators see it.
func (s *schedule) describe(at task.SchedulePosition, now time.Time) control.Schedule {
	at = s.adopt(at, now)
	inZone := func(t time.Time) *time.Time {
		if t.IsZero() {
			return nil
		}
		return new(t.In(s.zone))
	}
	return control.Schedule{
		ID: s.id, Cron: s.Cron, Zone: s.zone.String(), Function: s.Function.String(), Paused: s.Paused,
		Last: inZone(at.Last), Next: inZone(at.Next), Missed: at.Missed,
		Ahead: at.Next.After(s.times.Next(now.Add(onTimeFor))), // clocks of workers may differ a little
	}
}

// Config is what a Scheduler is given by the worker.
type Config struct {
	Partitions int32                            // how many the application has
	Task       func(partition int32) *task.Task // returns nil unless the partition runs on this worker
	Tasks      iter.Seq[*task.Task]             // those of the running partitions
	Messages   *router.Sender
	Full       func() bool // the next transaction has no room for missed ticks
	Registerer prometheus.Registerer
	Log        *slog.Logger
}

// Scheduler sends the ticks of the module's schedules. Only the worker's loop may use it.
type Scheduler struct {
	Config
	metrics metrics

	parsed *module.Module // the version of the module that byID has
	byID   map[string]*schedule
	dueAt  time.Time // the first planned time of the running partitions; zero: there is none
}

// New returns a Scheduler, and registers its metrics.
func New(c Config) *Scheduler { return &Scheduler{Config: c, metrics: newMetrics(c.Registerer)} }

// DueBy returns the first planned time that the last Run has left, and whether there is one up to limit.
func (c *Scheduler) DueBy(limit time.Time) (at time.Time, due bool) {
	return c.dueAt, isDue(c.dueAt, limit)
}

// follow parses the schedules if the module has changed.
func (c *Scheduler) follow(m *module.Module) error {
	if m == c.parsed {
		return nil
	}
	byID := make(map[string]*schedule, len(m.Schedules))
	for i := range m.Schedules {
		spec := &m.Schedules[i]
		id := spec.ID.String()
		times, err := cron.Parse(spec.Cron, spec.Zone)
		if err != nil {
			return fmt.Errorf("schedule %s: %w", id, err)
		}
		zone := times.Next(time.Now()).Location()
		byID[id] = &schedule{Schedule: spec, id: id, rule: times.Rule(), times: times, zone: zone, partition: router.Partition(id, c.Partitions)}
	}
	for id := range c.byID {
		if byID[id] == nil {
			c.metrics.forget(id)
		}
	}
	c.parsed, c.byID = m, byID
	return nil
}

// Run sends the due ticks of the current module. A paused schedule keeps its position, so its rule for missed times applies when it is resumed.
func (c *Scheduler) Run(m *module.Module, now time.Time) error {
	if err := c.follow(m); err != nil {
		return err
	}
	c.dueAt = time.Time{}
	catchUp := catchUpAtOnce
	for _, s := range c.byID {
		t := c.Task(s.partition)
		if t == nil {
			c.metrics.overdue.DeleteLabelValues(s.id)
			continue
		}
		if err := c.advance(s, t, now, &catchUp); err != nil {
			return err
		}
		if s.Paused {
			c.metrics.overdue.DeleteLabelValues(s.id)
			continue
		}
		next, overdue := t.Schedules.Position(s.id).Next, 0.0
		if isDue(next, now) {
			overdue = now.Sub(next).Seconds()
		}
		c.metrics.overdue.WithLabelValues(s.id).Set(overdue)
		if c.dueAt.IsZero() || next.Before(c.dueAt) {
			c.dueAt = next
		}
	}
	c.forgetRemoved(now)
	return nil
}

// advance moves a schedule over its due times. The first time is free and each further one costs a unit of catchUp, so a schedule that is far
// behind neither blocks the loop nor delays the other schedules. Only missed times wait for room in the transaction: the others are few, and a
// flood of delayed messages must not make them late.
func (c *Scheduler) advance(s *schedule, t *task.Task, now time.Time, catchUp *int) error {
	before := t.Schedules.Position(s.id)
	if s.Paused && before.Next.IsZero() { // it begins when it is resumed
		return nil
	}
	at := s.adopt(before, now) // also in a pause, so that the new times count from their change
	for first := true; !s.Paused && isDue(at.Next, now); first = false {
		if isMissed(at.Next, now) && (!first && *catchUp <= 0 || c.Full()) {
			break
		}
		if !first {
			*catchUp--
		}
		planned := at.Next
		at.Next = s.times.Next(planned)
		if !s.sends(planned, at.Next, now) {
			at.Missed++
			c.metrics.missed.WithLabelValues(s.id).Inc()
			continue
		}
		if err := c.send(s, planned, at.Missed, now); err != nil {
			return err
		}
		at.Last, at.Missed = planned, 0
	}
	if at.Rule == before.Rule && at.Next.Equal(before.Next) {
		return nil
	}
	return t.Schedules.Set(s.id, at)
}

func (c *Scheduler) send(s *schedule, planned time.Time, missed int64, now time.Time) error {
	tick, err := s.tick(planned, missed)
	if err != nil {
		return fmt.Errorf("schedule %s: %w", s.id, err)
	}
	if missed > 0 {
		c.Log.Warn("a schedule has left out times that it missed", "schedule", s.id, "missed", missed, "tick", planned)
	}
	c.Messages.Send(s.partition, tick, now)
	c.metrics.ticks.WithLabelValues(s.id).Inc()
	return nil
}

// forgetRemoved deletes the positions of schedules that have left the module, so that a schedule which returns much later begins anew. All
// times that such a schedule has sent are long past, so none of them can be sent twice.
func (c *Scheduler) forgetRemoved(now time.Time) {
	for t := range c.Tasks {
		for id, at := range t.Schedules.All() {
			if c.byID[id] == nil && now.Sub(at.Next) > forgetScheduleAfter {
				t.Schedules.Delete(id)
			}
		}
	}
}

// Describe returns the schedules of a partition with their committed positions.
func (c *Scheduler) Describe(m *module.Module, t *task.Task, now time.Time) (list []control.Schedule) {
	if len(m.Schedules) == 0 {
		return nil
	}
	positions, err := t.Schedules.Committed()
	if err == nil {
		err = c.follow(m)
	}
	if err != nil {
		c.Log.Warn("the schedules of a partition cannot be shown", "partition", t.Partition, "error", err)
		return nil
	}
	for i := range c.parsed.Schedules {
		if s := c.byID[c.parsed.Schedules[i].ID.String()]; s.partition == t.Partition {
			list = append(list, s.describe(positions[s.id], now))
		}
	}
	return list
}

// metrics are the instruments of schedules. The module's limit on schedules bounds their labels.
type metrics struct {
	ticks, missed *prometheus.CounterVec
	overdue       *prometheus.GaugeVec
}

func newMetrics(r prometheus.Registerer) metrics {
	labels := []string{"schedule"}
	m := metrics{
		ticks: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "statefun_schedule_ticks_total", Help: "Ticks that a schedule has sent."}, labels),
		missed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "statefun_schedule_missed_total", Help: "Planned times for which a schedule has sent no tick.",
		}, labels),
		overdue: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "statefun_schedule_overdue_seconds", Help: "Age of the oldest planned time that is neither sent nor left out; 0 if there is none.",
		}, labels),
	}
	r.MustRegister(m.ticks, m.missed, m.overdue)
	return m
}

func (m metrics) forget(id string) {
	m.ticks.DeleteLabelValues(id)
	m.missed.DeleteLabelValues(id)
	m.overdue.DeleteLabelValues(id)
}
