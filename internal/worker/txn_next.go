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
	begun    int           // chains, see chainShare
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
// waits for a commit adds a field here, and handles both outcomes in txn_end.go.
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

// bulk is the part of a transaction that functions get which write much while others write little. A transaction that was
// full of their answers would take ten times as long as usual, and the others would wait for it.
//
// Their part takes about as long as an ordinary commit. So they lose at most half of what Kafka could take.
type bulk struct {
	bytes int           // of their answers, in the next transaction
	usual time.Duration // what a small commit takes
}

const (
	leastBulk = 512 << 10
	// bulkPerMilli is how many bytes Kafka takes in a millisecond: some 100 MB a second.
	bulkPerMilli = 100 << 10
	// usualOf is how many commits the usual time is a mean of, about.
	usualOf = 16
)

// full reports whether these functions have their part.
func (b *bulk) full() bool {
	return b.bytes >= max(leastBulk, int(b.usual.Milliseconds())*bulkPerMilli)
}

// committed learns from a commit of so many bytes, whoever wrote them: what it would have taken without.
func (b *bulk) committed(bytes int, took time.Duration) {
	small := max(took-time.Duration(bytes/bulkPerMilli)*time.Millisecond, 0)
	b.usual += (small - b.usual) / usualOf
}

// A message between two functions of a worker that is not done at a cut costs two rows, one to keep it and one to delete it: more than its call
// does. Under a backlog the first function of a chain would fill each transaction with such messages, and none would be done in time. So only
// so many chains are under way, and a cut waits while they get done.
const (
	// chainShare is the part of a transaction's effects that may be under way before further chains wait.
	chainShare = 8
	// sparedRows is for how long each message that is done without rows lets the cut wait: about twice what they cost on a slow core. A function
	// that is slow, or has little to do, earns nobody a wait.
	sparedRows = 25 * time.Microsecond
	// longestChainWait bounds the wait, and chainsStand ends it when no message has been done for so long.
	longestChainWait = 250 * time.Millisecond
	chainsStand      = 20 * time.Millisecond
)

// chains counts the messages that were born inside since the last cut.
type chains struct{ waiting, done int }

func (e *nextTransaction) chains() (c chains) {
	for _, t := range e.tasks {
		waiting, done := t.Fresh()
		c.waiting, c.done = c.waiting+waiting, c.done+done
	}
	return c
}

// fullOfChains reports whether answers that begin chains must wait, until others are done or the cut has made rows of them. Each transaction
// takes its share of them in any case, or a fan-out or a flood of delayed messages would keep them all waiting.
func (e *nextTransaction) fullOfChains() bool {
	most, _ := e.most()
	return e.begun > most/chainShare && e.chains().waiting > most/chainShare
}

// chainsMove is until when the cut waits for chains. It does so only under a backlog: at a steady load few are under way, and latency counts.
func (e *nextTransaction) chainsMove(now time.Time) time.Time {
	most, _ := e.most()
	c := e.chains()
	if e.begun <= most/chainShare || c.waiting <= most/chainShare/2 {
		return e.since
	}
	if c.done != e.done {
		e.done, e.doneAt = c.done, now
	}
	return earlier(e.since.Add(min(time.Duration(c.done)*sparedRows, longestChainWait)), e.doneAt.Add(chainsStand))
}
