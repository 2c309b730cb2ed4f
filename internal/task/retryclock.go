package task

import (
	"cmp"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

// The time of a message excuses only its wait for the worker and for the function's server. While
// the function's own code fails or is busy, states expire as they would without any backlog.
// Otherwise a call that fails over an expired token would get that token with every retry.

// A retryClock counts the time that the code of an address has failed. It lasts as long as the
// queue does, because the messages behind a failing one have waited too. Times are in milliseconds.
type retryClock struct {
	reached int64 // the time at which the last message that has failed judges expiry
	total   int64 // how long all messages have failed
	inARow  int64 // how long the first message has failed

	counted int64 // the moment up to which failures are counted; 0: the last call was no failure of the code
	retryAt int64 // the end of the backoff, which counts whatever comes of the retry
	stored  int64 // the value of total when the row was written; 0: there is no row
}

// retryClocks has the clocks of the queues that exist. A stored clock is an expiry row without a value.
// All versions keep such a row and move it in a rescale, and none exports it.
type retryClocks struct {
	rows *rows.Overlay
	of   map[*Queue]*retryClock
}

// storeClockEvery is how far a clock moves between two writes of its row. A restart loses the rest.
const storeClockEvery = time.Minute

func retryClockKey(a protocol.Address) []byte {
	return rows.ExpiryKey(protocol.Address{Type: protocol.TypeName{Namespace: states.RetryClockNamespace, Name: pausedName(a.Type)}, ID: a.ID}, "clock")
}

// CountFailure notes that the function's own code has failed a call, or was busy. That counts the
// time of the call, and the time since the call before if the code has failed that one too. No time
// counts before notBefore. The call has yet to be ended.
func (c *Call) CountFailure(notBefore, now time.Time) {
	if !c.Expiry.ByClock && c.Task.States.HasExpiryRows(c.Target.Type) {
		c.Task.Queues.clocks.count(c, notBefore, now)
	}
}

func (cs *retryClocks) count(c *Call, notBefore, now time.Time) {
	r := cs.of[c.Queue]
	if r == nil {
		r = &retryClock{}
		cs.of[c.Queue] = r
	}
	r.reached, r.retryAt = c.Expiry.Millis, 0
	r.counted = max(cmp.Or(r.counted, c.Began().UnixMilli()), notBefore.UnixMilli())
	r.countUpTo(now.UnixMilli())
	if r.total-r.stored >= storeClockEvery.Milliseconds() {
		r.stored = r.total
		cs.rows.Put(retryClockKey(c.Target), state.AppendExpiry(nil, state.Expiry{At: time.UnixMilli(r.reached)}))
	}
}

// CountBackoff lets the wait for a retry count, if the failure of the call has counted.
func (c *Call) CountBackoff(retryAt time.Time) {
	if r := c.Task.Queues.clocks.of[c.Queue]; r != nil && r.counted > 0 {
		r.retryAt = retryAt.UnixMilli()
	}
}

// StopCounting notes that a call has failed for another cause than the function's code.
func (c *Call) StopCounting() {
	if r := c.Task.Queues.clocks.of[c.Queue]; r != nil {
		r.counted, r.retryAt = 0, 0
	}
}

func (r *retryClock) countUpTo(millis int64) {
	passed := max(millis-r.counted, 0)
	r.reached, r.total, r.inARow, r.counted = r.reached+passed, r.total+passed, r.inARow+passed, millis
}

// afterFailures moves the time of a message by the failures of its address. No message moves by more
// than they have lasted, so a web request that fails once ends no state for the backlog behind it.
func (cs *retryClocks) afterFailures(q *Queue, millis int64, now time.Time) states.ExpiryTime {
	r := cs.of[q]
	if r == nil {
		return states.ExpiryTime{Millis: millis}
	}
	if upTo := min(r.retryAt, now.UnixMilli()); q.flight == nil && upTo > r.counted {
		r.countUpTo(upTo)
	}
	return states.ExpiryTime{Millis: max(millis, min(r.reached, millis+r.total, now.UnixMilli())), FailedFor: r.inARow}
}

// endFailures is called when the first messages of an address are done.
func (cs *retryClocks) endFailures(q *Queue) {
	if r := cs.of[q]; r != nil {
		r.inARow, r.counted, r.retryAt = 0, 0, 0
	}
}

func (cs *retryClocks) remove(q *Queue) {
	r := cs.of[q]
	if r == nil {
		return
	}
	delete(cs.of, q)
	if r.stored > 0 {
		cs.rows.Put(retryClockKey(q.Address()), nil)
	}
}

// restore must follow the restore of the queues. It deletes the clocks whose messages are
// done, which a release without these clocks has left in the changelog.
func (cs *retryClocks) restore(find func(protocol.Address) *Queue) error {
	from, to := state.PrefixRange(state.NamespacePrefix(state.KindExpiry, states.RetryClockNamespace))
	err := cs.rows.Store.Scan(from, to, 0, func(key, row []byte) error {
		a, _, err := state.ParseExpiryKey(key)
		e, damage := state.ParseExpiry(row)
		if err := cmp.Or(err, damage); err != nil {
			return err
		}
		a.Type = parsePausedName(a.Type.Name)
		q := find(a)
		if q == nil || q.unfinished() == 0 {
			cs.rows.Put(retryClockKey(a), nil)
			return nil
		}
		first := q.storedSince
		if len(q.head) > 0 {
			first = q.head[0].time
		}
		total := max(e.At.UnixMilli()-first, 1)
		cs.of[q] = &retryClock{reached: e.At.UnixMilli(), total: total, stored: total}
		return nil
	})
	if err != nil {
		return fmt.Errorf("partition %d: restore how long addresses have failed: %w", cs.rows.Partition, err)
	}
	return nil
}
