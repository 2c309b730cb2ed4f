// Package task decides, for one partition, what each message leads to: which function is called with
// which state, and what its answer changes. It does no I/O of its own, starts no goroutine and reads
// no clock. One goroutine, the worker's loop, owns every Task.
//
// # Owners
//
// A Task has only the steps that span several owners. Callers use an owner directly. Each owner calls
// those above it in this list, and asks later ones only through the narrow way in the last column.
//
//	rows.Overlay    the store under the uncommitted rows
//	states.Backend  values, maps, expiry and both sweeps        states.Config
//	web.Requests    the requests of web clients
//	timers.Service  each delayed message until it fires         timers.Order
//	Queues          messages, their memory, retries and spills  queueOrder
//	Ordering        the mode: by the clock, by arrival or by time
//
// # The life of a message
//
//	Arrive (a record), Deliver (born in this worker)
//	   │      by time, a record first waits for its watermark (reorder.go)
//	   ▼
//	queue of its address ── Cut ──► pending row, which may leave memory after Committed
//	   │ Take     ▲
//	   ▼          │ Failed, Return, Rest
//	  Call ───────┘         Complete and Request run beside the loop
//	   │ Check, Apply: the whole answer or nothing
//	   ▼
//	  done                  the next cut moves its source's position, or deletes its row
//
// A message that lies in a topic stays there until it is done. It becomes a pending row, a copy in the
// changelog, only when it was born inside the worker or must let its source move on. The pending rows of
// an address are always a prefix of its queue: a restore hands out pending rows first and reads topics
// after them, so a row behind a message that is read again would overtake it.
//
// # The life of a timer
//
//	upcoming  Apply has written its row. It waits for its date. By the clock, it then fires.
//	   ▼
//	held      It waits until the Gate's horizon shows that all earlier records have arrived.
//	   ▼
//	parked    It waits until its address has finished the earlier messages, which may cancel it.
//	   │      By arrival, these are the messages that the address has now, and only timers wait
//	   │      that can be cancelled or would overtake such a timer. By time, these are the
//	   │      messages with earlier times, also those that may come back through a cycle.
//	   ▼
//	fired     Its row is deleted, so it cannot be cancelled any more. It is a message at the
//	          back of its queue, or at the front if it was parked by time.
//
// A timer skips each stage in which it has nothing to wait for. Beyond timers.Limits.Parked, it stays
// held. By arrival, a held or parked timer is a barrier for later messages (barrier.go). A timer for a date in the past is held for the records from before
// it was set, unless it is a tick (timers.Service.MarkTick).
//
// By arrival, a timer counts as one that can be cancelled if its sender has the receiver's id, and it has
// a token or functions forget addresses (timers/bycount.go). So does the late timer of a window whose
// address has a backlog, which spares the backlog its pending rows. In all modes, the worker takes no
// due timers while its transaction is full.
//
// # Where to read on
//
//	When does a due timer fire?        timers/fire.go, and by time interleave.go
//	What keeps a state from expiring?  states/need.go, and need in ordering.go
//	What does forget delete?           forget.go
//	What is written at a cut?          cut.go
package task
