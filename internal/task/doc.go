// Package task decides, for one partition, what each message leads to: which function is called with which
// state, and what its answer changes. It does no I/O of its own, starts no goroutine and reads no clock: the
// store is read through an interface and time comes in as an argument.
//
// One goroutine, the worker's loop, owns every Task. It goes round like this:
//
//	Arrive, Deliver           a message joins the queue of its address
//	Buffer, Advance           with backlogOrder: time, a record first waits for the watermark
//	TakeDelayed               gives the delayed messages whose time has come and which the Gate lets pass
//	Take                      an address that is ready gives a Call: its first messages and what is known of its state
//	Complete, Request         on the goroutine that carries the call: the rest of the state, the request's bytes
//	Check, Apply              the answer, whole or not at all: state, delayed messages, messages finished
//	Cut                       what was collected becomes changelog rows, with one progress row a source
//	Committed                 the rows are in the store; what was copied may leave memory
//
// A message that lies in a topic stays there until it is done. It becomes a pending row, a copy in the changelog,
// only when it was born inside the worker or must let its source move on, and the pending rows of an address are
// always a prefix of its queue: recovery hands out pending rows first and reads topics after them, so a row
// behind a message that is read again would overtake it.
//
// The words: a message waits in the queue of its address, or is in its call. An address is failing after a call that failed,
// until one succeeds, and is retried at its time. A delayed message waits for its time, in the store.
package task
