package task

import "github.com/statefun-kafka/statefun-kafka/internal/task/states"

// A rate limit can refuse any round of a call. If the next call began with the first round again,
// it would use up the limit again, and a message with more rounds than the limit allows at once
// would never be done. So a task keeps what refused calls have wanted.

const (
	// mostRefusedBytes bounds the refusedReads of a task. Further calls begin anew.
	mostRefusedBytes = 8 << 20
	// refusedCallBytes is what a call counts besides the bytes that it has read.
	refusedCallBytes = 1 << 10
)

type refusedReads struct {
	of    map[*Queue]*states.MapReads
	bytes int
}

// LosesReads reports whether a refused call has to begin anew, because its task keeps too much.
func (c *Call) LosesReads() bool {
	return c.Reads.HasAsked() && c.Task.refusedReads.bytes >= mostRefusedBytes
}

// keep lets the next call of an address go on where a refused one has ended.
func (kept *refusedReads) keep(c *Call) {
	if !c.Reads.HasAsked() || c.LosesReads() {
		return
	}
	if kept.of == nil {
		kept.of = map[*Queue]*states.MapReads{}
	}
	kept.of[c.Queue] = c.Reads.Wanted()
	kept.bytes += refusedCallBytes + c.Reads.Bytes
	c.Queue.batchLimit = int32(len(c.Inputs)) // further messages would get no prefetch
}

// resume gives a call that was just taken what keep has kept for it.
func (kept *refusedReads) resume(c *Call) {
	if r := kept.of[c.Queue]; r != nil {
		delete(kept.of, c.Queue)
		kept.bytes -= refusedCallBytes + r.Bytes
		c.ResumeReads(r)
		r.Prefetched = r.Prefetched || len(c.Inputs) != int(c.Queue.batchLimit) // the message that reads may be left out
	}
}
