package horizon

import (
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file tells other workers how far a source is read. The group's offset cannot do that, because it stays at the oldest record that is not done: one slow
// call would hold the timers of all workers. So the offset's metadata has a text:
//
//	(empty)  the source is read up to the group's offset. Older workers write no other
//	120      it is read up to offset 120
//	120t     likewise, and it is throttled: its owner commits now and then, to show that it lives
//	none     nothing counts as read yet
//
// The group has no offsets for an ingress with a client of its own. Its texts follow that of the mailbox, as ",NAME:120". See nameOf. A table among them
// also has its position there, under another name.

const (
	// nothingYet is the offset of a source of which nothing counts as read, not even if it is empty.
	nothingYet = -1

	noneText      = "none"
	throttledMark = "t"
	// longestText leaves room below offset.metadata.max.bytes, which is 4,096 by default. Sources beyond it look stalled.
	longestText = 3000
)

// Position is how far the owner of a topic partition has read it.
type Position struct {
	Offset    int64
	Done      int64 // the committed position, below which all records are processed or pending rows; 0 if it is unknown
	Throttled bool
	Restoring bool   // the owner is taking the partition over, or has not discovered it yet
	Commit    string // the id of the owner's last transaction
}

// telling has what the worker has yet to tell.
type telling struct {
	untold    map[*task.Task]time.Time // since when a task has read on without a commit
	throttled map[*task.Source]bool
	checkedAt time.Time // when throttled was found
	tables    []string  // whose positions are told
}

func tablesWithoutOffsets(topics []Topic) (names []string) {
	for _, t := range topics {
		if t.Table && module.HasIngressID(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}

func (n *telling) note(t *task.Task, now time.Time) {
	if _, is := n.untold[t]; !is {
		n.untold[t] = now
	}
}

// Read is called when a task has got a batch of a source.
func (g *Gate) Read(t *task.Task, s *task.Source, now time.Time) {
	switch {
	case g.processed != nil:
		g.processed.unsettled = true
	case s.Ingress:
		g.telling.note(t, now)
	}
}

// Cut is called when a task is cut. Its offsets then get the texts of Reading.
func (g *Gate) Cut(t *task.Task) { delete(g.telling.untold, t) }

// tell has the tasks committed that have read on while all their calls are slow, and those with throttled sources.
func (g *Gate) tell(again time.Time) time.Time {
	n, every := &g.telling, max(g.wait/4, lookEvery)
	if g.now.Sub(n.checkedAt) >= every {
		n.checkedAt, n.throttled = g.now, g.throttled()
		for _, t := range g.tasks {
			if slices.ContainsFunc(t.Sources(), func(s *task.Source) bool { return n.throttled[s] }) {
				n.note(t, g.now)
			}
		}
	}
	for t, since := range n.untold {
		if at := since.Add(lookEvery); at.After(g.now) {
			again = earlier(again, at)
			continue
		}
		delete(n.untold, t)
		if !g.isAlone() {
			t.Touch()
		}
	}
	return earlier(again, n.checkedAt.Add(every))
}

// throttled returns the sources that do not move because their functions have work to do.
func (g *Gate) throttled() map[*task.Source]bool {
	all := g.Throttled()
	if g.processed == nil || g.processed.awaited == nil {
		return all
	}
	for _, t := range g.tasks {
		for _, s := range t.Sources() {
			all[s] = all[s] || g.readTo(s) < s.Next()
		}
	}
	return all
}

// Reading returns the text for the offset of a source that has just been cut. The records that it has passed on to other partitions are in the same transaction.
func (g *Gate) Reading(t *task.Task, s *task.Source) (text string) {
	if g.wait > 0 && (g.readTo(s) != s.Written() || g.telling.throttled[s]) {
		text = g.textOf(s)
	}
	if s.Ingress {
		return text
	}
	for _, other := range t.Sources() { // first, because nothing ends the wait for a table that is left out
		if slices.Contains(g.telling.tables, other.Topic) && len(text) < longestText {
			text += nameOfPosition(other.Topic, other.Partition) + strconv.FormatInt(other.Written(), 10)
		}
	}
	for _, other := range t.Sources() {
		if g.wait > 0 && module.HasIngressID(other.Topic) && len(text) < longestText {
			text += nameOf(module.TopicPartition{Topic: other.Topic, Partition: other.Partition}) + g.textOf(other)
		}
	}
	return text
}

func (g *Gate) textOf(s *task.Source) string {
	text := noneText
	if offset := g.readTo(s); offset != nothingYet {
		text = strconv.FormatInt(offset, 10)
	}
	if g.telling.throttled[s] {
		text += throttledMark
	}
	return text
}

// nameOf returns what precedes the text of a source without an offset. It has a hash, because the name may be long, and have any character.
func nameOf(tp module.TopicPartition) string {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(tp.Topic + " " + strconv.Itoa(int(tp.Partition))))
	return "," + strconv.FormatUint(hash.Sum64(), 36) + ":"
}

func nameOfPosition(topic string, partition int32) string {
	return nameOf(module.TopicPartition{Topic: topic + " position", Partition: partition})
}

// toldPosition returns the position of a table without an offset, or 0.
func toldPosition(owner *transaction.Metadata, tp module.TopicPartition) int64 {
	_, text, _ := strings.Cut(owner.Reading, nameOfPosition(tp.Topic, tp.Partition))
	text, _, _ = strings.Cut(text, ",")
	position, _ := strconv.ParseInt(text, 10, 64)
	return position
}

// positions reads the texts. Metadata of another program counts as empty.
func positions(q Question, all []module.TopicPartition, offsets map[module.TopicPartition]cluster.Offset) map[module.TopicPartition]Position {
	found := make(map[module.TopicPartition]Position, len(all))
	owners := make([]transaction.Metadata, q.Partitions)
	for p := range q.Partitions {
		owners[p], _, _ = transaction.ParseMetadata(offsets[module.TopicPartition{Topic: q.Mailbox, Partition: p}].Metadata)
	}
	for _, tp := range all {
		owner := &owners[tp.Partition%q.Partitions]
		own, ours, _ := transaction.ParseMetadata(offsets[tp].Metadata)
		text := own.Reading
		if module.HasIngressID(tp.Topic) {
			_, text, _ = strings.Cut(owner.Reading, nameOf(tp))
		}
		text, _, _ = strings.Cut(text, ",")
		p := Position{Offset: max(offsets[tp].At, 0), Restoring: owner.Guess || offsets[tp].At < 0, Commit: owner.Transaction}
		switch {
		case module.HasIngressID(tp.Topic):
			p.Done = toldPosition(owner, tp)
		case ours && !own.Guess: // the offset of another program says nothing about where the owner begins
			p.Done = p.Offset
		}
		text, p.Throttled = strings.CutSuffix(text, throttledMark)
		if offset, err := strconv.ParseInt(text, 10, 64); err == nil {
			p.Offset = offset
		}
		if text == noneText || q.Processed && (owner.Guess || offsets == nil) { // records below the offset may wait as pending rows
			p.Offset = nothingYet
		}
		found[tp] = p
	}
	return found
}
