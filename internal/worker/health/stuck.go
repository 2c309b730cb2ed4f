package health

import (
	"cmp"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
)

const (
	// StuckEvery is the pause between two calls of StuckSources.Look. A standstill is counted in these
	// pauses and not by the clock, so a process that was frozen accuses no source.
	StuckEvery = 2 * time.Second
	// queuedPatience is how many times as long a source may stand while it takes turns with backlogs.
	queuedPatience = 6
	// hiddenLooks is how many looks leave out a source whose records an open transaction hides.
	hiddenLooks = 2
	// mostDoublings bounds the time between two new readers of a source. That time doubles, so that a
	// fetch that is only very slow gets through.
	mostDoublings = 5
)

// StuckSources finds the sources that do not move, although their leaders have records for them and
// the worker does not hold them up. It needs no cause: a fetch without an error proves nothing.
type StuckSources struct {
	Log      *slog.Logger
	standing map[*task.Source]*standingSource
}

// standingSource is a source that has been at one offset since the last look.
type standingSource struct {
	next     int64
	emptyTo  int64 // the log has nothing to read between next and this offset
	activity reading.Activity
	rests    int // looks that are to leave it out

	since   time.Time     // when its leader first had records for it
	stable  int64         // the last stable offset
	stood   time.Duration // since then, or since its last new reader
	reopens int           // above 0, the source is stuck
}

// Suspect is a source that may be stuck. The caller of Look asks its leader, and fills in the rest.
type Suspect struct {
	Source *task.Source // other goroutines may read only its topic and partition
	Next   int64

	Listed  bool  // the leader has answered
	Stable  int64 // the last stable offset
	Overdue bool  // see IsOverdue
	Empty   bool  // no record lies between Next and Stable; asked only if it is overdue

	left time.Duration
}

// IsOverdue reports whether the source has stood for too long, given the allowance for slow brokers.
func (s *Suspect) IsOverdue(allowance time.Duration) bool {
	return s.Listed && s.Next < s.Stable && s.left+allowance < StuckEvery
}

// Look returns the sources that have not moved since the last Look, and are not known to be at their ends.
func (k *StuckSources) Look(sources iter.Seq2[*task.Source, reading.Activity], ends map[string]map[int32]int64) (suspects []Suspect) {
	before := k.standing
	k.standing = make(map[*task.Source]*standingSource, len(before))
	for s, activity := range sources {
		st := before[s]
		if st == nil || st.next != s.Next() || activity == reading.Paused {
			if st != nil && st.reopens > 0 && st.next != s.Next() {
				k.Log.Info("a partition that was stuck is read again", "topic", s.Topic, "partition", s.Partition)
			}
			k.standing[s] = &standingSource{next: s.Next(), emptyTo: s.Next()}
			continue
		}
		k.standing[s], st.activity = st, activity
		switch end, known := ends[s.Topic][s.Partition]; {
		case activity == reading.Blocked, known && end <= st.emptyTo && st.since.IsZero():
		case st.rests > 0:
			st.rests--
		default:
			suspects = append(suspects, Suspect{Source: s, Next: st.next, left: control.LongWait<<min(st.reopens, mostDoublings) - st.stood})
		}
	}
	return suspects
}

// Found takes in what the leaders have said, and returns the sources that need a new reader.
func (k *StuckSources) Found(now time.Time, suspects []Suspect) (reopen []*task.Source) {
	for _, found := range suspects {
		s, st := found.Source, k.standing[found.Source]
		switch {
		case s.Next() != found.Next:
		case !found.Listed: // The status names such a leader. When it is back, the reader needs time to notice.
			st.stood = 0
		case found.Empty:
			*st = standingSource{next: st.next, emptyTo: found.Stable}
		case found.Stable <= st.emptyTo:
			*st = standingSource{next: st.next, emptyTo: st.emptyTo, rests: hiddenLooks}
		case found.Overdue:
			st.stable, st.stood, st.reopens = found.Stable, 0, st.reopens+1
			k.Log.Warn("a partition has records, and is not read", "topic", s.Topic, "partition", s.Partition, "why", st.why())
			reopen = append(reopen, s)
		case st.activity == reading.Queued:
			st.since, st.stood = cmp.Or(st.since, now), st.stood+StuckEvery/queuedPatience
		default:
			st.since, st.stood = cmp.Or(st.since, now), st.stood+StuckEvery
		}
	}
	return reopen
}

func (st *standingSource) why() string {
	if st.activity == reading.InRoute {
		return "a route of the program does not return"
	}
	return fmt.Sprintf("reading stands at offset %d, and the leader has committed records up to offset %d", st.next, st.stable-1)
}

// Hindrances has one entry for each topic with stuck partitions.
func (k *StuckSources) Hindrances(worker string) (list []control.Hindrance) {
	topics := map[string][]*task.Source{}
	for s, st := range k.standing {
		if st.reopens > 0 && st.next == s.Next() {
			topics[s.Topic] = append(topics[s.Topic], s)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		first := slices.MinFunc(topics[topic], func(a, b *task.Source) int { return cmp.Compare(a.Partition, b.Partition) })
		what := fmt.Sprintf("worker %s does not read topic %s partition %d", worker, topic, first.Partition)
		if more := len(topics[topic]) - 1; more > 0 {
			what += fmt.Sprintf(" and %d more", more)
		}
		st, advice := k.standing[first], "Check the replicas of the partition, the network to them, and the worker's log; the worker reconnects by itself"
		if st.activity == reading.InRoute {
			advice = "Find out what the route waits for"
		}
		list = append(list, control.Hindrance{Kind: control.HindranceNotRead, What: what, Why: st.why(), Since: TimeOrNil(st.since), Advice: advice})
	}
	return list
}
