package task

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// This file serves the functions that take the records of a partition in batches.

// ShortOf reports whether the next call may wait for more records, and since when its first one waits
// here. It may not once its source has read window records ahead, nor while a failure is narrowed down.
func (q *Queue) ShortOf(messages int, bytes int64, window int) (since time.Time, short bool) {
	switch {
	case q.flight != nil, q.stored > 0, len(q.head) == 0, len(q.head) >= messages:
		return since, false
	case q.Suspect(), q.batchLimit > 0 && int(q.batchLimit) <= messages:
		return since, false
	}
	first, last := &q.head[0], &q.head[len(q.head)-1]
	if last.source != nil && last.source.Window() >= window {
		return since, false
	}
	return time.UnixMilli(first.arrived), int64(len(q.head))*first.cost() < bytes
}

// KeepOnePartition ends a call behind its first records that are of one partition.
func (c *Call) KeepOnePartition() {
	first := c.Origin(0)
	for n := range c.Inputs {
		if o := c.Origin(n); o.Topic != first.Topic || o.Partition != first.Partition {
			c.keep(n)
			return
		}
	}
}

// FirstTopicID is the id by which databases know a topic, whatever its id is now: the one that its
// cluster told when the application began to read it, or none. An upgrade may give a cluster ids, and
// a database would then take records that it has written for those of another topic.
func (t *Task) FirstTopicID(topic string, now [16]byte) ([16]byte, error) {
	row, err := t.Rows.Get(state.IngressKey(topic))
	if err != nil || row == nil {
		return state.ToldID(now), err
	}
	begun, err := state.ParseIngress(row)
	return state.ToldID(begun.TopicID), err
}
