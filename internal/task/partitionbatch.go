package task

import "time"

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

// KeepCommitted ends a call behind its first records that are of one partition and have committed rows,
// so that no crash reads them from their topic again. It reports false if there are none.
func (c *Call) KeepCommitted() (bool, error) {
	first, n := c.Origin(0), 0
	for ; n < len(c.Inputs) && c.Queue.head[n].seq != 0; n++ {
		row, err := c.Task.Rows.Store.Get(pendingKey(c.Target, c.Queue.head[n].seq))
		if err != nil {
			return false, err
		}
		if o := c.Origin(n); row == nil || o.Topic != first.Topic || o.Partition != first.Partition {
			break
		}
	}
	if n > 0 {
		c.keep(n)
	}
	return n > 0, nil
}
