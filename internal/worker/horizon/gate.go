// Package horizon keeps a delayed message from overtaking the records for its function that were in Kafka before it was due.
//
// The horizon of a function is the latest moment of which it is proven that all earlier records are in the queues of their addresses. A proof uses offsets
// only, so the clocks of producers play no part. It begins with a look at the end offsets of the function's topics, and has these steps (proof.go):
//
//  1. The owner of each topic partition has read to that end, and has committed. Any record may be for an address of this worker, because nobody knows how
//     producers partition. Owners tell beside the group's offsets how far they have read (reading.go). A worker that has all partitions skips this step.
//  2. This worker has read its own topic partitions to their ends, and its mailboxes to the ends that they had after the first step.
//
// A proof takes a round trip at least. So the looks begin shortly before a message is due, and a horizon that is younger than Margin counts as the present.
// A worker without delayed messages makes no look.
//
// A topic partition that does not move is left out after timersWait (stalls.go). With timersWaitFor: application, a record counts as read only when it is
// processed (processed.go). The backlog that other functions have in a mailbox is passed over (mailbox.go).
//
// Nothing is stored, and only the moment of firing changes. All methods of Gate belong to the worker's loop.
//
// Tables uses the same looks to keep records behind the earlier rows of topics with first: true (tables.go).
package horizon

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/durations"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// Margin is how old a horizon may be and still count as the present. It covers two looks and a commit of another worker.
	Margin = 250 * time.Millisecond

	// lookEvery is the time between two looks. It grows to slowestLooks in a long backlog.
	lookEvery    = 50 * time.Millisecond
	slowestLooks = 500 * time.Millisecond
	// lead is how long before a message is due the looks begin.
	lead = Margin - lookEvery
	// activeFor is how long after its last message a lane is expected to have another. Only the next message of each task is read ahead.
	activeFor = 2 * Margin
)

// Config is what a Gate knows of its worker.
type Config struct {
	Mailbox    string // the topic
	Partitions int32  // of the application
	// Look asks Kafka in the background, and calls done on the loop.
	Look func(q Question, done func(*Answer))
	// Direct reports whether the worker runs a partition, and its own messages go there without the mailbox.
	Direct func(partition int32) bool
	// Throttled returns the sources that wait only because the worker has enough to do.
	Throttled func() map[*task.Source]bool
	// Preview is reading.Readers.PreviewMailboxes.
	Preview func(from map[int32]int64, found func(reading.Preview)) (stop func())
	// Dispatch gives an address an early turn.
	Dispatch func(*task.Queue)

	Metrics
	Log *slog.Logger
}

// Metrics show for how many seconds messages have waited, and how many partitions are left out.
type Metrics struct{ Waiting, Ignored prometheus.Gauge }

// Topic is an ingress topic, by the name of its sources.
type Topic struct {
	Name  string
	Feeds []protocol.TypeName // empty: only its records say which functions
	Table bool                // it has first: true
}

// Gate has the horizons of a worker.
type Gate struct {
	Config
	wait      time.Duration // timersWait; 0: messages fire by the clock
	processed *processed    // nil, unless timers wait for the whole application
	tasks     []*task.Task
	lanes     []*lane // the first is for the functions that no topic names
	laneOf    map[protocol.TypeName]int
	stalls    map[module.TopicPartition]*stall
	telling   telling
	preview   *preview // nil, unless a mailbox has a backlog

	now         time.Time
	readAheadAt time.Time // when the next messages of the tasks were read last
	dueSoon     time.Time // until then a message is about to be due
}

// lane has the horizon of the functions that the same topics feed.
type lane struct {
	topics []string
	proofs []*proof // under way, the oldest first
	proven *moment  // the horizon; nil: none yet

	checked, open bool // in this step of the loop: the proofs were checked; the horizon counts as the present
	looking       bool
	failed        bool // the last look has had an error
	ignores       bool // the last look has left out a partition

	lookedAt, usedAt, heldSince time.Time
}

// New returns a gate that holds nothing until Reset.
func New(c Config) *Gate { return &Gate{Config: c, stalls: map[module.TopicPartition]*stall{}} }

// Reset forgets all proofs, and takes the tasks that run now. A new task reads records again that the former one had.
func (g *Gate) Reset(a *module.Application, topics []Topic, tasks []*task.Task, now time.Time) error {
	g.wait, g.tasks, g.processed = max(cmp.Or(a.TimersWait, durations.DefaultTimersWait), 0), tasks, nil
	if a.TimersWaitFor == module.TimersWaitForApplication && g.wait > 0 {
		g.processed = &processed{unsettled: true, messages: task.NewAwaited()}
	}
	g.endPreview()
	g.makeLanes(topics)
	g.forgetStalls(topics)
	g.telling = telling{untold: map[*task.Task]time.Time{}, tables: tablesWithoutOffsets(topics)}
	g.Waiting.Set(0)
	for _, t := range tasks {
		g.telling.note(t, now)
		if err := t.ForgetLanes(); err != nil {
			return err
		}
	}
	return nil
}

func (g *Gate) makeLanes(topics []Topic) {
	g.lanes, g.laneOf = nil, map[protocol.TypeName]int{}
	functions := []protocol.TypeName{{}}
	for _, t := range topics {
		functions = append(functions, t.Feeds...)
	}
	for _, fn := range functions {
		if _, known := g.laneOf[fn]; known {
			continue
		}
		var names []string
		for _, t := range topics {
			if g.processed != nil || len(t.Feeds) == 0 || slices.Contains(t.Feeds, fn) {
				names = append(names, t.Name)
			}
		}
		number := slices.IndexFunc(g.lanes, func(l *lane) bool { return slices.Equal(l.topics, names) })
		if number < 0 {
			number, g.lanes = len(g.lanes), append(g.lanes, &lane{topics: names, ignores: len(g.stalls) > 0})
		}
		g.laneOf[fn] = number
	}
}

// ForTasks returns the argument of Task.TakeDelayed.
func (g *Gate) ForTasks() task.Gate {
	if g.wait == 0 {
		return nil
	}
	return g
}

// Begin is called in each step of the loop, before delayed messages are fired.
func (g *Gate) Begin(now time.Time) {
	g.now = now
	for _, l := range g.lanes {
		l.checked = false
	}
	if g.processed != nil {
		g.settle()
	}
}

// Lane is task.Gate's.
func (g *Gate) Lane(fn protocol.TypeName) int { return g.laneOf[fn] }

// Hurry is task.Gate's.
func (g *Gate) Hurry(q *task.Queue) { g.Dispatch(q) }

// Horizon is task.Gate's.
func (g *Gate) Horizon(number int, partition int32, nowMillis int64) task.Horizon {
	l := g.lanes[number]
	if !l.checked {
		g.complete(l)
		l.checked, l.usedAt = true, g.now
		l.open = l.proven != nil && g.now.Sub(l.proven.at) <= Margin && !g.isBehind(l)
	}
	switch {
	case l.open:
		return task.Open(nowMillis)
	case l.proven == nil:
		return task.Horizon{}
	}
	age := g.now.Sub(l.proven.at) // by the monotonic clock, so that a clock which is set back lets nothing pass
	return task.Horizon{Millis: time.UnixMilli(nowMillis).Add(-age).UnixMilli(), Seq: l.proven.seqs[partition]}
}

// isBehind reports whether a backlog has appeared that the last proof may not know of.
func (g *Gate) isBehind(l *lane) bool {
	for _, t := range g.tasks {
		for _, s := range t.Sources() {
			if s.Behind && slices.Contains(l.topics, s.Topic) {
				return true
			}
		}
	}
	return false
}

// Holds reports whether a delayed message from the mailbox has to wait at its receiver. Its sender has seen that the earlier records were read, but that may
// have been by a former task of this partition.
func (g *Gate) Holds(t *task.Task, to protocol.Address, now time.Time) bool {
	return g.wait > 0 && (g.lanes[g.Lane(to.Type)].proven == nil || t.IsDelayedAhead(to, g.Lane(to.Type), now.UnixMilli()))
}

// Proceed begins the looks that are due, after delayed messages were fired. It returns when it has to be called again, or else latest.
func (g *Gate) Proceed(latest time.Time) (again time.Time, err error) {
	if g.wait == 0 || len(g.tasks) == 0 {
		return latest, nil
	}
	if g.preview != nil && g.preview.isOver(g.now) {
		g.endPreview()
	}
	again, err = g.readAhead(g.tell(latest))
	var longest time.Duration
	for number, l := range g.lanes {
		l.heldSince = cmp.Or(l.heldSince, g.now)
		if !slices.ContainsFunc(g.tasks, func(t *task.Task) bool { return t.HoldsLane(number) }) {
			l.heldSince = time.Time{}
		}
		longest = max(longest, l.waited(g.now))
	}
	g.Waiting.Set(longest.Seconds())
	return g.processed.wakeAt(g.beginLooks(again)), err
}

// beginLooks lets all lanes that want a look share the first one that is due. A lane looks apart if its topics could delay or spoil the answer for the others.
func (g *Gate) beginLooks(again time.Time) time.Time {
	var sharing []*lane
	due := false
	for _, l := range g.lanes {
		at, wanted := g.nextLook(l)
		if !wanted || l.looking {
			continue
		}
		if at.After(g.now) {
			again = earlier(again, at)
		}
		switch {
		case !l.failed && !slices.ContainsFunc(l.topics, module.HasIngressID):
			sharing, due = append(sharing, l), due || !at.After(g.now)
		case !at.After(g.now):
			g.look([]*lane{l})
		}
	}
	if due {
		g.look(sharing)
	}
	return again
}

// readAhead finds the lanes whose messages are about to be due.
func (g *Gate) readAhead(again time.Time) (time.Time, error) {
	next := g.readAheadAt.Add(lookEvery)
	for _, t := range g.tasks {
		due, is := t.NextDelayed()
		switch from := time.UnixMilli(due).Add(-lead); {
		case !is:
			continue
		case from.After(g.now):
			again = earlier(again, from)
			continue
		case next.After(g.now):
			again = earlier(again, next)
			continue
		}
		fn, is, err := t.Upcoming(g.now.Add(lead).UnixMilli())
		if err != nil {
			return again, err
		}
		g.readAheadAt, again = g.now, earlier(again, g.now.Add(lookEvery))
		if is {
			g.lanes[g.Lane(fn)].usedAt, g.dueSoon = g.now, g.now.Add(lookEvery)
		}
	}
	return again, nil
}

func (g *Gate) nextLook(l *lane) (at time.Time, wanted bool) {
	switch {
	case !l.heldSince.IsZero():
		return l.lookedAt.Add(min(max(l.waited(g.now)/20, lookEvery), slowestLooks)), true
	case g.now.Before(g.dueSoon) && g.now.Sub(l.usedAt) < activeFor:
		return l.lookedAt.Add(lookEvery), true
	}
	return l.lookedAt.Add(slowestLooks), l.ignores // so that operators learn when the partition works again
}

// waited returns how long the oldest message of the lane has waited at most.
func (l *lane) waited(now time.Time) time.Duration {
	switch {
	case l.heldSince.IsZero():
		return 0
	case l.proven != nil && l.proven.at.After(l.heldSince):
		return now.Sub(l.proven.at)
	}
	return now.Sub(l.heldSince)
}

// isAlone reports whether every record goes straight from its reader to its address.
func (g *Gate) isAlone() bool {
	return len(g.tasks) == int(g.Partitions) && !slices.ContainsFunc(g.tasks, func(t *task.Task) bool { return !g.Direct(t.Partition) })
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
