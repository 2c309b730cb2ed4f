package horizon

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon/positions"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A table is a topic with first: true. The reader of other topics keeps what it has fetched until a load has ended, which is a proof:
//
//  1. The ends of the tables are listed. If an earlier load has reached the same ends, that is all.
//  2. The committed positions of the tables reach those ends. Each row is then in a mailbox, or stored: processed, or a pending row.
//  3. The rows in ALL mailboxes are stored, up to the ends after the second step, because a record may lead
//     to a message for any partition. If only the position of an owner is known, all its messages count.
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
	// recommitEvery is how often idle partitions commit, so that no load or watermark waits for long for an offset that Kafka has lost.
	recommitEvery = 30 * time.Second
	// logLoadEvery is how often a long load is logged.
	logLoadEvery = time.Minute
)

// tables has the loads for which readers wait.
type tables struct {
	terms
	worker   *assignment
	previews *previews
	prover   *prover

	loads     []*load                         // the oldest first; each reader has one at most
	loaded    map[module.TopicPartition]int64 // the ends that loads have reached. They are committed, so no take-over changes them
	watchedAt map[*task.Source]int64          // from where on the rows of these tables are known in each mailbox
	last      *Answer
	looking   bool

	lookedAt, touchedAt time.Time
}

// load is the wait of one reader.
type load struct {
	proof
	ended  chan<- struct{}
	ends   []goal // of the tables' partitions that have new rows
	listed bool   // ends has no UnknownEnd, and stays as it is
	behind int64  // offsets that are left in the present step

	written, movedAt, loggedAt time.Time
}

func (ts *tables) resetTables(names []string) {
	watchedAt := map[*task.Source]int64{}
	for _, t := range ts.worker.tasks {
		s := ts.worker.mailboxOf(t)
		at, known := ts.watchedAt[s]
		if !known || !slices.Equal(names, ts.topics) {
			at = s.Next()
		}
		watchedAt[s] = at
	}
	// The tasks are touched at once, because the offsets that a take-over has committed are guesses.
	*ts = tables{worker: ts.worker, previews: ts.previews, prover: ts.prover, loaded: ts.loaded, watchedAt: watchedAt}
	ts.terms = terms{topics: names, indirect: names, measure: positions.AsStored + measure(fmt.Sprint(names)), rounds: 1, patient: true}
}

// rowsStored returns the offset below which the rows are stored in a mailbox that has just been cut.
func (ts *tables) rowsStored(s *task.Source) int64 {
	if at, known := ts.watchedAt[s]; len(ts.topics) == 0 || !known || s.Written() < at {
		return 0
	}
	offset := s.WatchedPosition()
	if p := ts.previews.preview; p != nil && offset == s.Next() && p.rows[s.Partition] <= offset {
		return max(offset, p.ends[s.Partition])
	}
	return offset
}

// MayHaveRows reports whether loads wait for a topic.
func (g *Gate) MayHaveRows(topic string) bool {
	return len(g.tables.topics) > 0 && topic == g.Mailbox || slices.Contains(g.tables.topics, topic)
}

// Load closes a channel when all rows that the tables have now are ahead of any later message.
// Written is the latest timestamp of the records that wait.
func (g *Gate) Load(ended chan<- struct{}, written time.Time) {
	now := time.Now()
	g.tables.loads = append(g.tables.loads, &load{ended: ended, proof: proof{moment: &moment{at: now}}, written: written, movedAt: now})
}

// proceedLoads begins a look if one is due. It returns when it has to be called again, or else latest.
func (ts *tables) proceedLoads(latest time.Time) time.Time {
	now := ts.worker.now
	if len(ts.loads) == 0 || ts.looking {
		return latest
	}
	oldest := ts.loads[0]
	if at := ts.lookedAt.Add(pause(now.Sub(oldest.at), quickestLooks)); at.After(now) {
		return earlier(latest, at)
	}
	q := Question{Topics: ts.topics, Mailbox: ts.worker.Mailbox, Partitions: ts.worker.Partitions, OfGroup: oldest.listed}
	if oldest.listed && now.Sub(oldest.movedAt) >= probeAfter {
		q.probes, oldest.movedAt = slices.Clone(oldest.committed), now
	}
	asking := slices.Clone(ts.loads) // the answer may be older than the records of a later load
	ts.looking, ts.lookedAt = true, now
	ts.worker.LookAtTables(q, func(a *Answer) {
		ts.looking, ts.last = false, a
		ts.loads = slices.DeleteFunc(ts.loads, func(l *load) bool { return slices.Contains(asking, l) && ts.advanceLoad(l, a) })
	})
	return latest
}

// Shrunk returns the tables that end below what a load has reached.
func (g *Gate) Shrunk(a *Answer) (names []string) {
	for tp, end := range a.Ends {
		if end < g.tables.loaded[tp] && !slices.Contains(names, tp.Topic) {
			names = append(names, tp.Topic)
		}
	}
	return names
}

// advanceLoad moves a load on, and reports whether it has ended.
func (ts *tables) advanceLoad(l *load, a *Answer) bool {
	goals := a.goals()
	if !l.listed || !lower(l.ends, a) || !lower(l.committed, a) {
		l.proof = *ts.prover.newProof(&ts.terms, l.moment, true, goals)
		l.committed = slices.DeleteFunc(l.committed, func(to goal) bool { return to.end == ts.loaded[to.TopicPartition] })
		l.ends, l.listed = slices.Clone(l.committed), !slices.ContainsFunc(l.committed, goal.isUnknown)
	}
	if len(l.ends) > 0 {
		ts.prover.advance(&ts.terms, &l.proof, a, goals[ts.worker.Mailbox])
	}
	if len(l.committed) > 0 {
		ts.noteWait(l, a)
		return false
	}
	for _, to := range l.ends {
		ts.loaded[to.TopicPartition] = to.end
	}
	if !l.loggedAt.IsZero() {
		ts.worker.Log.Info("the tables are loaded, and other topics are read", "waited", time.Since(l.at).Round(time.Millisecond).String())
	}
	close(l.ended)
	return true
}

// noteWait finds out whether a load has moved, and logs a long one.
func (ts *tables) noteWait(l *load, a *Answer) {
	var behind int64
	for _, to := range l.committed {
		behind += to.end - ts.told(a, to)
	}
	if behind != l.behind {
		l.behind, l.movedAt = behind, time.Now()
	}
	if time.Since(l.at) >= control.LongWait && time.Since(l.loggedAt) >= logLoadEvery {
		l.loggedAt = time.Now()
		ts.worker.Log.Warn("other topics wait for a table", "tables", l.tables(), "why", ts.why(l))
	}
}

func (l *load) inMailbox() bool { return l.rounds == 0 }

// tables returns the names of the tables for which a load waits.
func (l *load) tables() (names []string) {
	goals := l.committed
	if l.inMailbox() {
		goals = l.ends
	}
	for _, to := range goals {
		names = append(names, to.Topic)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// AwaitedTables returns the tables for which other topics have waited noticeably.
func (g *Gate) AwaitedTables() []string { return g.tables.awaited() }

func (ts *tables) awaited() []string {
	switch {
	case len(ts.loads) == 0 || time.Since(ts.loads[0].at) < reading.NoticeableLoad:
		return nil
	case len(ts.loads[0].committed) == 0: // no look has ended yet
		return ts.topics
	}
	return ts.loads[0].tables()
}

func (ts *tables) why(l *load) string {
	var all, unknown []module.TopicPartition
	for _, to := range l.committed {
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
	case l.inMailbox():
		return fmt.Sprintf("its rows may be among the messages that are left in %s, at most %d", name(all), l.behind)
	}
	return fmt.Sprintf("records are left in %s, at most %d", name(all), l.behind)
}

// hindrances tells operators of a load that takes long.
func (ts *tables) hindrances() []control.Hindrance {
	if len(ts.loads) == 0 || time.Since(ts.loads[0].at) < control.LongWait {
		return nil
	}
	return []control.Hindrance{{
		Kind: control.HindranceTableLoads, What: control.TablesText(ts.awaited()), Why: ts.why(ts.loads[0]), Since: new(ts.loads[0].at),
		Advice: "They go on when the table is loaded. If it does not move, see the other problems, and whether all workers have the same module. " +
			"To go on without it, remove first: true",
	}}
}

// recommit lets idle partitions commit now and then.
func (ts *tables) recommit() {
	if ts.worker.now.Sub(ts.touchedAt) >= recommitEvery {
		ts.touchedAt = ts.worker.now
		for _, t := range ts.worker.tasks {
			t.Rows.Touch()
		}
	}
}

// endLateLoads ends the loads that have taken Margin. No watermark counts as the present that is
// older than their records, so these now come behind the earlier rows by their times. A longer wait
// might never end, because a row may be waiting for the records before it.
func (ts *tables) endLateLoads(inBacklog func() bool) {
	ts.loads = slices.DeleteFunc(ts.loads, func(l *load) bool {
		late := ts.worker.now.Sub(l.at) > Margin || ts.worker.now.Sub(l.written) > Margin && inBacklog()
		if late {
			close(l.ended)
		}
		return late
	})
}
