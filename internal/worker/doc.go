// Package worker runs the partitions that the consumer group gives to this process, in one Kafka transaction after
// another.
//
// One goroutine, the loop, owns every task, every queue and the next transaction (the fields of type loop), so none of them has a lock. A slow step of the loop
// delays all partitions of the worker, so a step never waits. From disk the loop reads only cancellation tokens, delayed messages that are due, and pending
// messages that come back into memory. Other goroutines do the waiting, and post their results to the loop (type background):
//
//	reader     polls a client, decodes records, gives batches to the loop: one for the ingresses of each cluster, one for the mailbox
//	call       completes, sends and checks a bundle of calls, gives the answers to the loop; a slow call gets one of its own
//	commit     writes one transaction to Kafka, then to the store; at most one runs
//	takeover   fences, fetches offsets, waits for barriers and replays the partitions of one assignment
//	discovery  finds where new partitions of an ingress topic begin
//	standby    follows the changelog of partitions that other workers own, into the store
//	lane       delivers rows of the outbox to another cluster or a sink, one for each partition and target
//	decide     chooses the next request to an HTTP service, one goroutine for each service; attempts have goroutines of their own
//	watchers   look for new ingress partitions and for other clusters, every few seconds
//	lookup     asks the cluster something once and posts the answer to the loop
//
// A record takes this path:
//
//	reader → loop: task.Arrive → dispatch: task.Take → call: Call.Complete, invoker, protocol.ParseAnswer
//	→ loop: Call.Check, Call.Apply, messages sent, records collected → cut: rows, positions
//	→ commit: produce, flush, TxnOffsetCommit, EndTxn, store.Apply → loop: task.Committed
//
// A cut closes the next transaction, which has everything that was applied since the previous cut. A cut lies between two steps of the loop, so all effects of an
// answer are in the same transaction.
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
//	worker, config, start, wiring       New and Run; the settings; opening clients, topics and store; connecting the parts
//	loop, housekeeping                  the loop's steps; periodic jobs
//	delayed                             delayed messages fire, as far as package horizon lets them
//	maps                                the sweep of maps runs beside the loop
//	reload, password                    switching to a new version of the module, and to its new password
//	reading, discovery                  records enter the tasks; new partitions of ingress topics, and ingresses on other clusters
//	call*                               a call is made, and its answer is applied; a message is invalid; a call goes to a canary
//	txn_*                               the next transaction, its mailbox records and dead letters, its cut, and the handling of commit and abort
//	partition*                          a partition starts and is lost; the group gives and takes partitions; take-overs and standbys
//	drain                               calls and requests under way finish before a stop, and before a partition is handed over
//	stops                               which errors end the worker, and which stop only a partition or an ingress
//	health, metrics*, log               why the worker is not ready, and the worker's metrics and log
//	outbox, httpin, recorder, operate   the loop's side of the package with that name; outbox also of httpout, operate also of view
package worker
