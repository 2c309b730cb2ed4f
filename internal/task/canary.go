package task

import "github.com/statefun-kafka/statefun-kafka/internal/task/states"

// Another version of a function, its canary, declares its states in a registry of its own. So the old version is never sent
// a state that only the canary has, and each version keeps its own expirations. Both read and write the same rows.

// UseRegistry gives a call that was just taken the states of another registry than the task's. Its answer is checked and applied by
// that registry too.
func (c *Call) UseRegistry(r *states.Registry) {
	c.Registry = r
	c.attach()
}

// Undo gives the messages of a call back as if it had not been made.
func (c *Call) Undo() { c.Task.Queues.giveBack(c.Queue) }

// MarkMisfit notes that the old version does not fit the address of a call, so that its next call goes to the canary. The call has yet to be ended.
func (c *Call) MarkMisfit() { c.Queue.last = misfit }

// Misfit reports whether the last call of the address was marked by MarkMisfit.
func (q *Queue) Misfit() bool { return q.last == misfit }

// AfterMisfit reports whether the call before this one was marked by MarkMisfit.
func (c *Call) AfterMisfit() bool { return c.after == misfit }

// Repeats reports whether the call before this one was given back by Return, or marked by MarkMisfit.
func (c *Call) Repeats() bool { return c.after != ordinary }
