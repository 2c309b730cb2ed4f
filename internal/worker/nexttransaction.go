package worker

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/traces"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/operate"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// nextTransaction is what will be committed next: rows that lie in the tasks, and what is here. Only the loop touches it.
type nextTransaction struct {
	limits   module.Limits
	tasks    []*task.Task       // of the worker's partitions; a list, because it is gone through for each answer
	recorder *recorder.Recorder // has the recorded calls

	records  []*kgo.Record // for mailbox, egresses and dead letters
	bytes    int           // of records
	bulk     bulk
	begun    int           // chains, see chains.go
	done     int           // of their messages, when the cut last looked
	doneAt   time.Time     // when that had grown
	letters  []*kgo.Record // those of the records that are dead letters
	barriers []*takeover.Barrier
	waiters
	since time.Time // when the first effect came; zero: there is none

	cuts       uint64 // transactions so far
	lastCut    time.Time
	lastCommit time.Duration // how long the last transaction took
	halvings   int           // of the limits, after a transaction that did not end within its time-out
}

// waiters are all who wait for the outcome of a transaction. A cut moves them from the next transaction with one assignment. A new feature that
// waits for a commit adds a field here, and handles both outcomes: see committed and notCommitted.
type waiters struct {
	requests  []*operate.Request // of operators, who are answered after either outcome
	web       []*task.WebRequest // of web clients, who are answered only after a commit
	latencies []latency          // of the applied calls; the commit's goroutine observes them
	traced    traces.Calls       // the applied calls that are traced
}

// dueShare: a transaction that is full for everybody else takes a quarter more for delayed messages whose time has come
// and for the answers to them. Else they would come after all that is being registered.
const dueShare = 4

// mostHalvings is how often the limits of a transaction are halved at most.
const mostHalvings = 6

// recordOverhead is what a record weighs in a transaction besides key, value and headers.
const recordOverhead = 64

func (e *nextTransaction) addRecord(r *kgo.Record) {
	e.records = append(e.records, r)
	e.bytes += len(r.Key) + len(r.Value) + recordOverhead
	for _, h := range r.Headers {
		e.bytes += len(h.Key) + len(h.Value)
	}
}

// addBarrier puts the rows of a take-over's barrier into the next transaction.
func (e *nextTransaction) addBarrier(b *takeover.Barrier) {
	if !b.Cancelled() {
		e.barriers = append(e.barriers, b)
	}
}

// replaceTask notes that a partition has another task. Either may be nil.
func (e *nextTransaction) replaceTask(before, now *task.Task) {
	e.tasks = slices.DeleteFunc(e.tasks, func(t *task.Task) bool { return t == before })
	if now != nil {
		e.tasks = append(e.tasks, now)
	}
}

// size is the number and the size of the effects.
func (e *nextTransaction) size() (count, bytes int) {
	count, bytes = len(e.records), e.bytes+e.recorder.Bytes()
	for _, t := range e.tasks {
		rows, size := t.Collected()
		count, bytes = count+rows, bytes+size
	}
	return count, bytes
}

// most is how much a transaction takes now.
func (e *nextTransaction) most() (count int, bytes int64) {
	return max(e.limits.TransactionEffects>>e.halvings, 1), e.limits.TransactionBytes >> e.halvings
}

// full reports whether answers must wait because a transaction's worth of effects is there: a larger one might not end
// within its time-out, and would come again.
func (e *nextTransaction) full() bool {
	count, bytes := e.size()
	mostCount, mostBytes := e.most()
	return count >= mostCount || int64(bytes) >= mostBytes
}

// fullForDue reports whether even delayed messages whose time has come must wait for the next transaction.
func (e *nextTransaction) fullForDue() bool {
	count, bytes := e.size()
	mostCount, mostBytes := e.most()
	return count >= mostCount+mostCount/dueShare || int64(bytes) >= mostBytes+mostBytes/dueShare
}

// any reports whether there is something to commit.
func (e *nextTransaction) any() bool {
	return len(e.records) > 0 || len(e.barriers) > 0 || slices.ContainsFunc(e.tasks, (*task.Task).Touched)
}

// drop forgets what lies here. Requests of operators have come to nothing then.
func (e *nextTransaction) drop() {
	operate.EndAll(e.requests, "", time.Time{}, control.ErrNotWritten)
	e.recorder.Drop()
	e.clear()
}

// clear is drop for what a transaction has taken over.
func (e *nextTransaction) clear() {
	e.letters, e.bytes, e.barriers = nil, 0, nil
	e.bulk.bytes, e.begun, e.done = 0, 0, 0
	e.records = make([]*kgo.Record, 0, len(e.records)) // the next transaction has about as many
	e.waiters = waiters{latencies: make([]latency, 0, len(e.latencies))}
}

// committed notes how long a transaction took. After a quick one that was large for the limits they may grow again.
func (e *nextTransaction) committed(tx *cutTransaction, took, timeout time.Duration) {
	e.lastCommit = took
	e.bulk.committed(tx.bytes, took)
	if large := tx.effectCount >= e.limits.TransactionEffects>>e.halvings/2; large && took < timeout/8 && e.halvings > 0 {
		e.halvings--
	}
}

// timedOut halves the limits, else the same transaction would come again.
func (e *nextTransaction) timedOut() { e.halvings = min(e.halvings+1, mostHalvings) }
