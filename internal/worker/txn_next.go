package worker

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/internal/traces"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/operate"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/runs"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// nextTransaction collects the effects of the next commit: the records in its own fields, and the rows that the tasks hold. Only the loop touches it.
type nextTransaction struct {
	limits   module.Limits
	tasks    []*task.Task       // the tasks of all partitions; a slice, because each answer iterates over it
	recorder *recorder.Recorder // holds the recorded calls

	records  []*kgo.Record // for mailbox, egresses and dead letters
	bytes    int           // the size of records
	bulk     bulk
	backlog  backlogCalls
	swept    int           // rows that the sweeps of maps have changed
	begun    int           // messages sent by answers that began chains; see chainShare
	done     int           // messages of chains that were done at the last check
	doneAt   time.Time     // when done last grew
	letters  []*kgo.Record // the dead letters among records
	barriers []*takeover.Barrier
	waiters
	since time.Time // when the first effect came; zero: there is none

	replies   int       // the answers of services among the effects
	repliedAt time.Time // when the last one came

	cuts       uint64 // transactions so far
	lastCut    time.Time
	lastCommit time.Duration // how long the last transaction took
	halvings   int           // how often the limits are halved; see timedOut
}

// waiters are all who wait for the outcome of a transaction. A cut moves them from the next transaction with one assignment. A new feature that
// waits for a commit adds a field here, and handles both outcomes in txn_end.go.
type waiters struct {
	requests  []*operate.Request // operators are answered after either outcome
	web       []*web.Request     // web clients are answered only after a commit
	latencies []latency          // one for each applied call; the commit's goroutine observes them
	traced    traces.Calls       // the applied calls that are traced
	ends      runs.Batch         // the ends of runs are logged and counted only after a commit
}

// dueShare lets a full transaction take a quarter more for due delayed messages and the answers to them. Otherwise due messages would wait behind all answers that
// register new delayed messages.
const dueShare = 4

const mostHalvings = 6

// recordOverhead is the number of bytes that a record counts for in a transaction, besides key, value and headers.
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

// replaceTask replaces a partition's task in n.tasks. Either task may be nil.
func (n *nextTransaction) replaceTask(before, now *task.Task) {
	n.tasks = slices.DeleteFunc(n.tasks, func(t *task.Task) bool { return t == before })
	if now != nil {
		n.tasks = append(n.tasks, now)
	}
}

// size returns the number of collected effects, and their bytes.
func (n *nextTransaction) size() (count, bytes int) {
	count, bytes = len(n.records), n.bytes+n.recorder.Bytes()
	for _, t := range n.tasks {
		rows, size := t.Collected()
		count, bytes = count+rows, bytes+size
	}
	return count, bytes
}

// capacity returns the current limits of a transaction.
func (n *nextTransaction) capacity() (count int, bytes int64) {
	return max(n.limits.TransactionEffects>>n.halvings, 1), n.limits.TransactionBytes >> n.halvings
}

// full reports whether the effects have reached the limits, so that answers must wait. A larger transaction might time out, and would then be built and time out
// again.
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

// spareForSweeps returns how many more rows the sweeps of maps may add. They leave half of the
// transaction to answers, and shrink with it after a time-out.
func (n *nextTransaction) spareForSweeps() int {
	most, _ := n.capacity()
	return (most+1)/2 - n.swept
}

// any reports whether there is something to commit.
func (n *nextTransaction) any() bool {
	return len(n.records) > 0 || len(n.barriers) > 0 || slices.ContainsFunc(n.tasks, func(t *task.Task) bool { return t.Rows.Touched() })
}

// drop discards the records and recorded calls, and tells waiting operators that their changes were not written.
func (n *nextTransaction) drop() {
	operate.EndAll(n.requests, "", time.Time{}, control.ErrNotWritten)
	n.recorder.Drop()
	n.clear()
}

// clear resets the collected records, barriers and waiters without answering anybody. After a cut they belong to the cutTransaction.
func (n *nextTransaction) clear() {
	n.letters, n.bytes, n.barriers, n.backlog = nil, 0, nil, backlogCalls{}
	n.bulk.bytes, n.swept, n.begun, n.done, n.replies = 0, 0, 0, 0, 0
	n.records = make([]*kgo.Record, 0, len(n.records)) // the next transaction has about as many
	n.waiters = waiters{latencies: make([]latency, 0, len(n.latencies))}
}

// committed records how long a commit took. A quick commit of at least half the current limit undoes one halving.
func (n *nextTransaction) committed(tx *cutTransaction, took, timeout time.Duration) {
	n.lastCommit = took
	n.bulk.committed(tx.bytes, took)
	if large := tx.effectCount >= n.limits.TransactionEffects>>n.halvings/2; large && took < timeout/8 && n.halvings > 0 {
		n.halvings--
	}
}

// timedOut halves the limits, because a transaction of the same size would time out again.
func (n *nextTransaction) timedOut() { n.halvings = min(n.halvings+1, mostHalvings) }

// bulk limits the share of a transaction that goes to functions that write much while others write little. A transaction full of their answers would take ten
// times as long as usual, and the other functions would wait for it.
//
// The share takes about as long to write as an ordinary commit, so the heavy writers lose at most half of Kafka's throughput.
type bulk struct {
	bytes int           // the size of the heavy writers' answers in the next transaction
	usual time.Duration // the moving average of a small commit's duration
}

const (
	leastBulk = 512 << 10
	// bulkPerMilli is how many bytes Kafka takes in a millisecond: some 100 MB a second.
	bulkPerMilli = 100 << 10
	// usualOf is roughly the number of commits over which bulk.usual is averaged.
	usualOf = 16
)

// full reports whether the heavy writers have used their share.
func (b *bulk) full() bool {
	return b.bytes >= max(leastBulk, int(b.usual.Milliseconds())*bulkPerMilli)
}

// committed updates usual with the time that a commit would have taken without its bytes, whichever functions wrote them.
func (b *bulk) committed(bytes int, took time.Duration) {
	small := max(took-time.Duration(bytes/bulkPerMilli)*time.Millisecond, 0)
	b.usual += (small - b.usual) / usualOf
}

// A chain is a sequence of messages from function to function within a worker. Such a message that is not done at a cut costs two rows, one to store it and one to
// delete it, which is more than its call costs. Under a backlog the first function of a chain would fill each transaction with such messages, and none would be
// done in time. So the number of chains under way is limited, and a cut waits while they finish.
const (
	// chainShare is a divisor: new chains wait once the messages under way exceed an eighth of a transaction's limit of effects.
	chainShare = 8
	// waitPerMessage is how much longer the cut may wait for each message that was done without rows: about twice the cost of the rows on a slow core. So a
	// function that is slow, or has little to do, hardly delays the cut.
	waitPerMessage = 25 * time.Microsecond
	// longestChainWait bounds the wait, and chainStall ends it when no message has been done for so long.
	longestChainWait = 250 * time.Millisecond
	chainStall       = 20 * time.Millisecond
)

// chains counts the messages that were sent within the worker since the last cut.
type chains struct{ waiting, done int }

func (n *nextTransaction) chains() (c chains) {
	for _, t := range n.tasks {
		waiting, done := t.Queues.Fresh()
		c.waiting, c.done = c.waiting+waiting, c.done+done
	}
	return c
}

// fullOfChains reports whether answers that begin chains must wait until other chains are done, or until the cut has stored their messages as rows. Each
// transaction accepts its share of new chains in any case, or a fan-out or a flood of delayed messages would keep all of them waiting.
func (n *nextTransaction) fullOfChains() bool {
	most, _ := n.capacity()
	return n.begun > most/chainShare && n.chains().waiting > most/chainShare
}

// waitForChainsUntil returns the time until which the cut waits for chains. The cut waits only under a backlog: at a steady load few chains are under way, and
// latency matters more.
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
