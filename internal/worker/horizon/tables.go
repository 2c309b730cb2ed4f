package horizon

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A table is a topic with first: true. The reader of other topics keeps what it has fetched until a load has ended, which has these steps:
//
//  1. The ends of the tables are listed. If an earlier load has reached the same ends, that is all.
//  2. The committed positions of the tables reach those ends. Each row is then processed, or a pending row, or in a mailbox.
//  3. The committed positions of ALL mailboxes reach the ends that they had after the second step, because a record may lead to a message for any partition.
//
// Unlike for a timer, it is not enough that a row is read. After a crash it would be read again, behind the pending rows that later records have led to.
//
// A load follows each fetch, and not only the start, because a worker cannot know when a table falls behind: its owner may have died a moment ago.

const (
	// TablePatience is how long a message of a table or a mailbox may hold its source's position, if the application has a table. It then becomes a pending row,
	// or one slow call would hold all other topics.
	TablePatience = time.Second

	// quickestLooks is the time between two looks for tables. It grows to slowestLooks in a long load.
	quickestLooks = 5 * time.Millisecond
	// probeAfter is how long a load stands still before Kafka is asked whether any record is left.
	probeAfter = time.Second
	// recommitEvery is how often idle partitions commit, so that no load waits for long for an offset that Kafka has lost.
	recommitEvery = 30 * time.Second
	// logLoadEvery is how often a long load is logged.
	logLoadEvery = time.Minute
)

// Tables keeps the records of other topics behind the rows that were in Kafka before them. All its methods belong to the worker's loop.
type Tables struct {
	question Question // its topics are the tables
	ask      func(Question, func(*Answer))
	log      *slog.Logger

	tasks   []*task.Task
	loads   []*load                         // the oldest first; each reader has one at most
	loaded  map[module.TopicPartition]int64 // the ends that loads have reached. They are committed, so no take-over changes them
	last    *Answer
	looking bool

	lookedAt, touchedAt time.Time
}

// load is the wait of one reader.
type load struct {
	ended     chan<- struct{}
	ends      []goal // of the tables' partitions that have new rows
	listed    bool   // ends has no UnknownEnd, and stays as it is
	left      []goal // of the present step
	inMailbox bool   // that is the third step
	behind    int64  // offsets between the positions and left

	began, movedAt, loggedAt time.Time
}

// NewTables knows no table until Reset. The function look works like Config.Look.
func NewTables(mailbox string, partitions int32, look func(Question, func(*Answer)), log *slog.Logger) *Tables {
	return &Tables{question: Question{Mailbox: mailbox, Partitions: partitions}, ask: look, log: log, loaded: map[module.TopicPartition]int64{}}
}

// Reset forgets the loads of readers that are being replaced, and takes the tables and the tasks that there are now.
func (ts *Tables) Reset(names []string, tasks []*task.Task) {
	ts.question.Topics, ts.tasks, ts.loads = names, tasks, nil
	ts.touchedAt = time.Time{} // the offsets that a take-over has committed are guesses
}

// Watches reports whether loads wait for the positions of a topic.
func (ts *Tables) Watches(topic string) bool {
	q := &ts.question
	return len(q.Topics) > 0 && topic == q.Mailbox || slices.Contains(q.Topics, topic)
}

// Load closes a channel when all rows that the tables have now are ahead of any later message.
func (ts *Tables) Load(ended chan<- struct{}) {
	now := time.Now()
	ts.loads = append(ts.loads, &load{ended: ended, began: now, movedAt: now})
}

// Proceed begins a look if one is due. It returns when it has to be called again, or else latest.
func (ts *Tables) Proceed(now, latest time.Time) time.Time {
	if len(ts.question.Topics) > 0 && now.Sub(ts.touchedAt) >= recommitEvery {
		ts.touchedAt = now
		for _, t := range ts.tasks {
			t.Touch()
		}
	}
	if len(ts.loads) == 0 || ts.looking {
		return latest
	}
	oldest := ts.loads[0]
	if at := ts.lookedAt.Add(min(max(now.Sub(oldest.began)/20, quickestLooks), slowestLooks)); at.After(now) {
		return earlier(latest, at)
	}
	q := ts.question
	q.OfGroup = oldest.listed
	if oldest.listed && now.Sub(oldest.movedAt) >= probeAfter {
		q.probes, oldest.movedAt = slices.Clone(oldest.left), now
	}
	asking := slices.Clone(ts.loads) // the answer may be older than the records of a later load
	ts.looking, ts.lookedAt = true, now
	ts.ask(q, func(a *Answer) {
		ts.looking, ts.last = false, a
		ts.loads = slices.DeleteFunc(ts.loads, func(l *load) bool { return slices.Contains(asking, l) && ts.advance(l, a) })
	})
	return latest
}

// Shrunk returns the tables that end below what a load has reached.
func (ts *Tables) Shrunk(a *Answer) (names []string) {
	for tp, end := range a.Ends {
		if end < ts.loaded[tp] && !slices.Contains(names, tp.Topic) {
			names = append(names, tp.Topic)
		}
	}
	return names
}

// advance moves a load on, and reports whether it has ended.
func (ts *Tables) advance(l *load, a *Answer) bool {
	if !l.listed || !lower(l.ends, a) {
		l.ends = slices.DeleteFunc(ts.goals(a, false), func(to goal) bool { return to.end == ts.loaded[to.TopicPartition] })
		l.left, l.inMailbox, l.listed = slices.Clone(l.ends), false, !slices.ContainsFunc(l.ends, goal.isUnknown)
	}
	l.dropReached(a)
	if len(l.left) == 0 && len(l.ends) > 0 && !l.inMailbox {
		l.left, l.inMailbox = ts.goals(a, true), true // these ends were listed AFTER the positions
		l.dropReached(a)
	}
	if len(l.left) > 0 {
		if time.Since(l.began) >= control.LongWait && time.Since(l.loggedAt) >= logLoadEvery {
			l.loggedAt = time.Now()
			ts.log.Warn("other topics wait for a table", "tables", l.tables(), "why", ts.why(l))
		}
		return false
	}
	for _, to := range l.ends {
		ts.loaded[to.TopicPartition] = to.end
	}
	if !l.loggedAt.IsZero() {
		ts.log.Info("the tables are loaded, and other topics are read", "waited", time.Since(l.began).Round(time.Millisecond).String())
	}
	close(l.ended)
	return true
}

// goals returns the ends that an answer has of the mailbox, or those of the tables.
func (ts *Tables) goals(a *Answer, ofMailbox bool) (all []goal) {
	for tp, end := range a.Ends {
		if (tp.Topic == ts.question.Mailbox) == ofMailbox {
			all = append(all, goal{tp, end})
		}
	}
	slices.SortFunc(all, func(x, y goal) int { return compare(x.TopicPartition, y.TopicPartition) })
	return all
}

func (to goal) isUnknown() bool { return to.end == UnknownEnd }

// dropReached also takes over lower ends: a log was cut off, or the end of a mailbox was unknown.
func (l *load) dropReached(a *Answer) {
	var left []goal
	var behind int64
	for _, to := range l.left {
		to.end = min(to.end, a.Ends[to.TopicPartition])
		if done := a.Read[to.TopicPartition].Done; done < to.end {
			left, behind = append(left, to), behind+to.end-done
		}
	}
	if behind != l.behind {
		l.movedAt = time.Now()
	}
	l.left, l.behind = left, behind
}

// tables returns the names of the tables for which a load waits.
func (l *load) tables() (names []string) {
	goals := l.left
	if l.inMailbox {
		goals = l.ends
	}
	for _, to := range goals {
		names = append(names, to.Topic)
	}
	return slices.Compact(names)
}

// Awaited returns the tables for which other topics have waited noticeably.
func (ts *Tables) Awaited() []string {
	switch {
	case len(ts.loads) == 0 || time.Since(ts.loads[0].began) < reading.NoticeableLoad:
		return nil
	case len(ts.loads[0].left) == 0: // no look has ended yet
		return ts.question.Topics
	}
	return ts.loads[0].tables()
}

func (ts *Tables) why(l *load) string {
	var all, unknown []module.TopicPartition
	for _, to := range l.left {
		all = append(all, to.TopicPartition)
		if to.isUnknown() {
			unknown = append(unknown, to.TopicPartition)
		}
	}
	switch {
	case len(all) == 0:
		return "the brokers have not told the end offsets yet"
	case len(unknown) > 0:
		return fmt.Sprintf("the end of %s is unknown: %v", name(unknown), cmp.Or(ts.last.Err, errNotListed))
	case ts.last.Err != nil:
		return fmt.Sprintf("%s may have records left: %v", name(all), ts.last.Err)
	case l.inMailbox:
		return fmt.Sprintf("its rows may be among the messages that are left in %s, at most %d", name(all), l.behind)
	}
	return fmt.Sprintf("records are left in %s, at most %d", name(all), l.behind)
}

// Hindrances tells operators of a load that takes long.
func (ts *Tables) Hindrances() []control.Hindrance {
	if len(ts.loads) == 0 || time.Since(ts.loads[0].began) < control.LongWait {
		return nil
	}
	return []control.Hindrance{{
		Kind: control.HindranceTableLoads, What: control.TablesText(ts.Awaited()), Why: ts.why(ts.loads[0]), Since: new(ts.loads[0].began),
		Advice: "They go on when the table is loaded. If it does not move, see the other problems, and whether all workers have the same module. " +
			"To go on without it, remove first: true",
	}}
}
