package task

// Another version of a function, its canary, declares its states in a registry of its own. So the old version is never sent
// a state that only the canary has, and each version keeps its own expirations. Both read and write the same rows.

// UseRegistry gives a call that was just taken the states of another registry than the task's. Its answer is checked and applied by
// that registry too.
func (c *Call) UseRegistry(r *Registry) {
	c.registry = r
	c.Task.attach(c)
}

// registryOf is the registry of the version that a call goes to.
func (t *Task) registryOf(c *Call) *Registry {
	if c.registry != nil {
		return c.registry
	}
	return t.Registry
}

// Undo gives the messages of a call back as if it had not been made.
func (c *Call) Undo() { c.Task.giveBack(c.Queue) }
