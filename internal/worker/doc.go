// Package worker runs the partitions that the consumer group gives to this process, in one Kafka transaction after
// another.
//
// One goroutine, the loop, makes all decisions. It owns every task, every queue and the next
// transaction, so none of them has a lock. A slow step of the loop delays all partitions of the
// worker, so a step never waits. From disk the loop reads only cancellation tokens, delayed messages
// that are due, and pending messages that come back into memory. Other goroutines do the waiting, and
// post their results to the loop (package lifecycle):
//
//	reader     polls a client, decodes records, gives batches to the loop: one for the ingresses of each cluster, one for the mailbox
//	call       completes, sends and checks a bundle of calls, gives the answers to the loop; a slow call gets one of its own
//	commit     writes one transaction to Kafka, then to the store; at most one runs
//	takeover   fences, fetches offsets, waits for barriers and replays the partitions of one assignment
//	discovery  finds where new partitions of an ingress topic begin
//	standby    follows the changelog of partitions that other workers own, into the store
//	lane       delivers rows of the outbox to another cluster or a sink, one for each partition and target
//	decide     chooses the next request to an HTTP service, one goroutine for each service; attempts have goroutines of their own
//	watchers   look for new ingress partitions and for other clusters, and ask why work stands still (package probes)
//	lookup     asks the cluster something once and posts the answer to the loop
//
// Type loop only orders the work. Each feature has its state in a package of its own. wiring.go gives
// it the parts that it needs, and features.go says when it is called.
//
// # From the fetch of a record to its commit
//
//  1. A reader fetches and decodes the record, and hands its batch to the loop. There arrive
//     (reading.go) puts the message into the queue of its address, in the task of the partition.
//     The record stays in its topic until it is done, so nothing is written yet.
//  2. Each event is followed by a step (loop.go). Its dispatch (call.go) takes the waiting messages
//     of the address, and makes a call with them on another goroutine. An address has one call at a
//     time, which keeps its messages in order.
//  3. The answer comes back to the loop. While the next transaction is full, the answer waits. Then
//     apply checks the whole answer, and applies it at once: the task takes the state changes and
//     the delayed messages, and txn.Next the records. The next call of the address sees that state,
//     although it is not committed.
//  4. At the end of a step, maybeCut (commit.go) closes the next transaction. The cut waits while
//     another commit runs, and for a moment where that saves work; txn.Timing has each reason. It
//     takes the changed rows and the positions from the tasks. A cut never lies within step 3, so
//     the effects of an answer and the position of its record are in one transaction.
//  5. The committer writes the rows and records, commits the offsets, ends the transaction, and
//     then writes the rows to the store. Meanwhile the loop collects the next transaction.
//  6. The loop learns the outcome. tellCommitted (features.go) answers those who have waited for
//     the commit, and afterCommit lets the tasks forget what the store has now.
//
// # The same record, if the commit fails
//
//  1. notCommitted (commit.go) calls tellAborted, so that operators hear that their changes failed.
//  2. dropUncommitted (features.go) cancels all calls in flight, and discards the next transaction
//     too, because it was built on the state of the failed one.
//  3. abort gives each running partition a new task, from the store. The store has only committed
//     rows, so the state and the position are those from before the record.
//  4. New readers begin at these positions, and the record takes its way again. Its function is
//     called a second time, but only the effects of one call are ever committed.
//
// A late answer, batch or search still names its old task, and is dropped for that reason; see
// partitions.View.Runs. If the error means that another worker may have had the partitions, the store
// may be behind as well. Then losePartitions takes the place of abort, and each partition needs a new
// take-over.
//
// # When the partition of the record leaves
//
//  1. A stop or a revocation begins a drain (package drain). The partition runs on, but the drain
//     holds back new calls and HTTP requests, until those under way have ended or its time is up.
//  2. Then release (partition.go), or beginStop (features.go), ends the partition's work. What is
//     applied goes into one last commit, and later answers are dropped.
//  3. The group gets the partition back after that commit. If the record is not done by then, the
//     next owner processes it.
//
// # When the record kills the process
//
// After a death, package deaths holds calls in process between dispatch and their start, until a commit
// has noted them. So a later owner finds the call that kills, and lets it fail.
//
// # Why there is one loop
//
// A goroutine for each partition was rejected. All of them would have to stop for each commit, which needs a lock at every step, a rule for
// messages between two partitions that have stopped, and an order between commit, abort and the loss of a partition. The slow work
// uses the other cores anyway. If the loop is busy all the time, another worker helps.
//
// # Workers never wait for each other
//
// Only reading waits for limits, and never sending. Otherwise workers that send to each other in a circle could deadlock. None of the waits of a worker depends on
// the progress of another worker:
//
//   - at the limit of calls in flight, the answer of a function makes room;
//   - when the next transaction is full, the running commit ends, or fails within its time-out, and makes room;
//   - the mailbox of another worker is a topic, so the receiver need not be there. Messages within a worker are always accepted, and go to disk
//     if memory is short;
//   - a worker does not read its own mailbox while twice the read budget is used. Waiting messages then go to disk, whether or not functions answer;
//   - nor does it read on where records of other workers have filled a partition to twice limits.pending. Its own calls end that wait;
//   - a commit waits for brokers, and for the group while it rebalances. Workers that give partitions up wait for their own drain and commits only.
//
// Delayed messages do wait until other workers have read their topics. That makes no circle, because no reading waits for a delayed message.
// Other topics wait for the tables and the mailboxes of all workers. That makes none either, because tables and mailboxes have readers of their own.
//
// An entry for each waiting address stays in memory, even if its messages are on disk. The entry records the address's turn, its failures, and that its rows on
// disk come before new messages. Without the entry each message would need a disk read. TestAFanOutStormStaysInBoundedTransactions and the benchmark's scenario
// storm test all this with a million messages from one record.
//
// # Where to look
//
//	worker, config, start*       New and Run; the settings; opening clients, topics and the store
//	endpoints, login             the callers of functions; renewing passwords and secrets
//	metrics*, log                the worker's metrics and its log
//	wiring, adapters             which part gets what
//	loop                         the parts, the wait for an event, and the step
//	reading, delayed, call       records enter the tasks; delayed messages fire; calls are made and applied
//	commit                       the cut, and what follows a commit or an abort
//	partition                    partitions are taken over, handed over and lost
//	reload                       switching to a new version of the module
//	features                     where features join the loop, and why in that order
//	inspect                      what tests in other packages may see of a worker
//
// The tests in this folder drive or take apart the loop itself. The folders scenario and sim test
// whole workers, with the harness test/harness/lab.
//
// docs/internals/architecture.md lists the packages below this one. Begin with lifecycle,
// partitions and txn, which serve all others.
package worker
