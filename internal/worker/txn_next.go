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

func (n *nextTransaction) addRecord(r *kgo.Record) {
	n.records = append(n.records, r)
	n.bytes += len(r.Key) + len(r.Value) + recordOverhead
	for _, h := range r.Headers {
		n.bytes += len(h.Key) + len(h.Value)
	}
}

// addBarrier puts the rows of a take-over's barrier into the next transaction.
func (n *nextTransaction) addBarrier(b *takeover.Barrier) {
	if !b.Cancelled() {
		n.barriers = append(n.barriers, b)
	}
}

// replaceTask notes that a partition has another task. Either may be nil.
func (n *nextTransaction) replaceTask(before, now *task.Task) {
	n.tasks = slices.DeleteFunc(n.tasks, func(t *task.Task) bool { return t == before })
	if now != nil {
		n.tasks = append(n.tasks, now)
	}
}

// size is the number and the size of the effects.
func (n *nextTransaction) size() (count, bytes int) {
	count, bytes = len(n.records), n.bytes+n.recorder.Bytes()
	for _, t := range n.tasks {
		rows, size := t.Collected()
		count, bytes = count+rows, bytes+size
	}
	return count, bytes
}

// capacity is how much a transaction takes now.
func (n *nextTransaction) capacity() (count int, bytes int64) {
	return max(n.limits.TransactionEffects>>n.halvings, 1), n.limits.TransactionBytes >> n.halvings
}

// full reports whether answers must wait because a transaction's worth of effects is there: a larger one might not end
// within its time-out, and would come again.
func (n *nextTransaction) full() bool {
	count, bytes := n.size()
	mostCount, mostBytes := n.capacity()
	return count >= mostCount || int64(bytes) >= mostBytes
}

// fullForDue reports whether even delayed messages whose time has come must wait for the next transaction.
func (n *nextTransaction) fullForDue() bool {
	count, bytes := n.size()
	mostCount, mostBytes := n.capacity()
	return count >= mostCount+mostCount/dueShare || int64(bytes) >= mostBytes+mostBytes/dueShare
}

// any reports whether there is something to commit.
func (n *nextTransaction) any() bool {
	return len(n.records) > 0 || len(n.barriers) > 0 || slices.ContainsFunc(n.tasks, (*task.Task).Touched)
}

// drop forgets what lies here. Requests of operators have come to nothing then.
func (n *nextTransaction) drop() {
	operate.EndAll(n.requests, "", time.Time{}, control.ErrNotWritten)
	n.recorder.Drop()
	n.clear()
}

// clear is drop for what a transaction has taken over.
func (n *nextTransaction) clear() {
	n.letters, n.bytes, n.barriers = nil, 0, nil
	n.bulk.bytes, n.begun, n.done = 0, 0, 0
	n.records = make([]*kgo.Record, 0, len(n.records)) // the next transaction has about as many
	n.waiters = waiters{latencies: make([]latency, 0, len(n.latencies))}
}

// committed notes how long a transaction took. After a quick one that was large for the limits they may grow again.
func (n *nextTransaction) committed(tx *cutTransaction, took, timeout time.Duration) {
	n.lastCommit = took
	n.bulk.committed(tx.bytes, took)
	if large := tx.effectCount >= n.limits.TransactionEffects>>n.halvings/2; large && took < timeout/8 && n.halvings > 0 {
		n.halvings--
	}
}

// timedOut halves the limits, else the same transaction would come again.
func (n *nextTransaction) timedOut() { n.halvings = min(n.halvings+1, mostHalvings) }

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
	// waitPerMessage is for how long each message that is done without rows lets the cut wait: about twice what they cost on a slow core. A function
	// that is slow, or has little to do, earns nobody a wait.
	waitPerMessage = 25 * time.Microsecond
	// longestChainWait bounds the wait, and chainStall ends it when no message has been done for so long.
	longestChainWait = 250 * time.Millisecond
	chainStall       = 20 * time.Millisecond
)

// chains counts the messages that were born inside since the last cut.
type chains struct{ waiting, done int }

func (n *nextTransaction) chains() (c chains) {
	for _, t := range n.tasks {
		waiting, done := t.Fresh()
		c.waiting, c.done = c.waiting+waiting, c.done+done
	}
	return c
}

// fullOfChains reports whether answers that begin chains must wait, until others are done or the cut has made rows of them. Each transaction
// takes its share of them in any case, or a fan-out or a flood of delayed messages would keep them all waiting.
func (n *nextTransaction) fullOfChains() bool {
	most, _ := n.capacity()
	return n.begun > most/chainShare && n.chains().waiting > most/chainShare
}

// waitForChainsUntil is until when the cut waits for chains. It does so only under a backlog: at a steady load few are under way, and latency counts.
func (n *nextTransaction) waitForChainsUntil(now time.Time) time.Time {
	most, _ := n.capacity()
	c := n.chains()
	if n.begun <= most/chainShare || c.waiting <= most/chainShare/2 {
		return n.since
	}
	if c.done != n.done {
		n.done, n.doneAt = c.done, now
	}
	return earlier(n.since.Add(min(time.Duration(c.done)*waitPerMessage, longestChainWait)), n.doneAt.Add(chainStall))
}
