// Package worker runs the partitions that the consumer group gives to this process, in one Kafka transaction after
// another.
//
// One goroutine, the loop, owns every task, queue and the transaction that is being collected (the fields of type loop).
// None of that has a lock. A slow step of the loop delays all partitions of the worker, so a step never waits. It reads from disk only
// cancellation tokens, delayed messages that are due, and pending messages that come back into memory. Goroutines that wait for something
// run around the loop and hand their results to it (type background):
//
//	reader     polls a client, decodes records, gives batches to the loop: one for the ingresses of each cluster, one for the mailbox
//	call       completes, sends and checks one call at a time, gives the answer to the loop; as many as calls are in flight
//	commit     brings one transaction from its cut into Kafka and the store; at most one runs
//	takeover   fences, fetches offsets, waits for barriers and replays the partitions of one assignment
//	discovery  finds where new partitions of an ingress topic begin
//	standby    follows the changelog of partitions that other workers own, into the store
//	lane       delivers rows of the outbox to another cluster or a sink, one for each partition and target
//	decide     chooses the next request to an HTTP service, one goroutine for each service; attempts have goroutines of their own
//	watchers   look for new ingress partitions and for other clusters, every few seconds
//	lookup     asks the cluster something once and posts what the loop does with the answer
//
// A record goes round like this:
//
//	reader → loop: task.Arrive → dispatch: task.Take → call: task.Complete, invoker, protocol.ParseAnswer
//	→ loop: task.Check, task.Apply, messages sent, records collected → cut: rows, positions
//	→ commit: produce, flush, TxnOffsetCommit, EndTxn, store.Apply → loop: task.Committed
//
// Everything that is applied between two cuts is in one transaction. A cut lies between two steps of the loop, so all
// effects of an answer are on one side of it.
//
// A goroutine for each partition was rejected. All of them would have to stop for each commit, which needs a lock at every step, a rule for
// messages between two partitions that have stopped, and an order between commit, abort and the loss of a partition. What takes time
// uses the other cores anyway. If the loop is busy all the time, another worker helps.
//
// # Workers never wait for each other
//
// Only the reading of ingresses waits for limits. Otherwise workers that send to each other in a circle could all stand still. A worker may wait
// for these, and none of them needs another worker to go on:
//
//   - a free call, which becomes free by the answer of a function;
//   - a full transaction: the running commit ends, or fails within its time-out, and makes room;
//   - the mailbox of another worker is a topic, so the receiver need not be there. Messages within a worker are always accepted, and go to disk
//     if memory is short;
//   - its own mailbox is not read while twice the read budget is used. Its messages then go to disk, whether or not functions answer;
//   - a commit waits for brokers, and for the group while it rebalances. Workers that give partitions up wait for their own commits only.
//
// An entry for each waiting address stays in memory, although its messages are on disk: whose turn it is, what failed, and that rows on disk come
// before new messages. Without it each message would need a look at the disk. TestAFanOutStorm… and the scenario storm of the benchmark test all
// this with a million messages from one record.
//
// # Where to look
//
//	worker, config, start, wiring       what needs no cluster, what is opened there (also passwords), and how the parts are put together
//	loop, housekeeping, reload          the loop's steps, what only time changes, and a new version of the module
//	reading, sources                    records enter the tasks; new partitions of ingress topics, and ingresses on other clusters
//	call*                               a call is made, and its answer is applied; a call fails; a call goes to a canary
//	txn_*                               the next transaction, its records for own topics, its cut, and both of its ends
//	partition*                          a partition starts and is lost; the group gives and takes partitions; take-overs and standbys
//	health, metrics*, log               why the worker is not ready, and what it measures and logs
//	outbox, httpin, recorder, operate   the loop's side of the package with that name; outbox also of httpout, operate also of view
package worker
