package task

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
	of    map[*Queue]*mapReads
	bytes int
}

// LosesReads reports whether a refused call has to begin anew, because its task keeps too much.
func (c *Call) LosesReads() bool {
	return c.hasAsked() && c.Task.refusedReads.bytes >= mostRefusedBytes
}

func (c *Call) hasAsked() bool { return c.reads != nil && c.reads.asked }

// keepReads lets the next call of an address go on where a refused one has ended.
func (t *Task) keepReads(c *Call) {
	kept := &t.refusedReads
	if !c.hasAsked() || c.LosesReads() {
		return
	}
	if kept.of == nil {
		kept.of = map[*Queue]*mapReads{}
	}
	kept.of[c.Queue] = &mapReads{Rounds: c.reads.Rounds, asked: true}
	kept.bytes += refusedCallBytes + c.reads.Bytes
	c.Queue.batchLimit = int32(len(c.messages)) // further messages would get no prefetch
}

// resumeReads gives a call that was just taken what keepReads has kept for it.
func (t *Task) resumeReads(c *Call) {
	kept := &t.refusedReads
	if r := kept.of[c.Queue]; r != nil {
		delete(kept.of, c.Queue)
		kept.bytes -= refusedCallBytes + r.Bytes
		c.reads, r.began = r, c.Started
		r.Prefetched = r.Prefetched || len(c.messages) != int(c.Queue.batchLimit) // the message that reads may be left out
	}
}
