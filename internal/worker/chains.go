package worker

import "time"

// A message between two functions of a worker that is not done at a cut costs two rows, one to keep it and one to delete it: more than its call
// does. Under a backlog the first function of a chain would fill each transaction with such messages, and none would be done in time. So only
// so many chains are under way, and a cut waits while they get done.
const (
	// chainShare is the part of a transaction's effects that may be under way before further chains wait.
	chainShare = 8
	// sparedRows is for how long each message that is done without rows lets the cut wait: about twice what they cost on a slow core. A function
	// that is slow, or has little to do, earns nobody a wait.
	sparedRows = 25 * time.Microsecond
	// longestChainWait bounds the wait, and chainsStand ends it when no message has been done for so long.
	longestChainWait = 250 * time.Millisecond
	chainsStand      = 20 * time.Millisecond
)

// chains counts the messages that were born inside since the last cut.
type chains struct{ waiting, done int }

func (e *nextTransaction) chains() (c chains) {
	for _, t := range e.tasks {
		waiting, done := t.Fresh()
		c.waiting, c.done = c.waiting+waiting, c.done+done
	}
	return c
}

// fullOfChains reports whether answers that begin chains must wait, until others are done or the cut has made rows of them. Each transaction
// takes its share of them in any case, or a fan-out or a flood of delayed messages would keep them all waiting.
func (e *nextTransaction) fullOfChains() bool {
	most, _ := e.most()
	return e.begun > most/chainShare && e.chains().waiting > most/chainShare
}

// chainsMove is until when the cut waits for chains. It does so only under a backlog: at a steady load few are under way, and latency counts.
func (e *nextTransaction) chainsMove(now time.Time) time.Time {
	most, _ := e.most()
	c := e.chains()
	if e.begun <= most/chainShare || c.waiting <= most/chainShare/2 {
		return e.since
	}
	if c.done != e.done {
		e.done, e.doneAt = c.done, now
	}
	return earlier(e.since.Add(min(time.Duration(c.done)*sparedRows, longestChainWait)), e.doneAt.Add(chainsStand))
}
