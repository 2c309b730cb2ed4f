// Package httpout makes the HTTP requests that functions have sent, after their commit, and gives the answers back as messages.
//
// A request is a row of the outbox. What becomes of it is decided in one transaction: the row is removed, and its answer is a message to the
// sender. Until then the request is made again after a crash, by whoever owns the partition, with the same Idempotency-Key.
//
// There is one Service for each egress of the module. Its goroutine decide has all requests of the worker in its queues and makes all
// decisions, so they need no locks. A partitionFeed for each partition finds new rows and gives the answers to the worker's loop; attempts have
// goroutines of their own. Bodies stay in the store until their turn comes.
//
// After an abort the worker opens the partition anew, with a new feed that finds the same rows. The service keeps what it knows of those
// that have begun, so no request is made twice for it, also not one that is still under way.
//
// # Whose turn it is
//
// Addresses take turns, and the requests of an address begin in their order. Addresses whose next requests name the same share have one turn
// together, whatever their partitions are; see turns. The turns are not stored: the next owner of a partition reads the shares from the rows.
//
// # When an attempt may have acted
//
// After no answer or a 5xx the service may have carried a request out, and so may the last owner of a partition. From then on a refusal says
// nothing about the request, only about its own attempt: see inconclusive. The request is repeated, and if it ends so, the function gets the
// unknown outcome. The last owner has mostly made no attempt, so a 409 counts as the answer again once such an attempt would be over.
// Before a partition leaves the worker, Drain lets its attempts end.
//
// # Whose fault a failure is
//
// A request that always fails has to end, and one that the service cannot take has to wait. So an attempt that has reached the service always
// counts for maxAttempts; see reached. One that was not sent never counts. A refusal, such as 429 or 503, counts only if the request is alone
// with it: not if several addresses fail in a row with no success between, or if the service refuses others as too many too.
//
// While a service is down or wants to be left alone, one request at a time tries for all; see circuit. Afterwards a window brings back the pace.
//
// # Steps
//
// An attempt of a workflow's step is a request too, but its server says when the attempt has started, so the worker need not guess: see exchange.go.
package httpout
