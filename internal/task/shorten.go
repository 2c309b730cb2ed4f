package task

// Shorten leaves a call that has not been made its first messages, and none that it need not handle.
func (c *Call) Shorten(messages int) {
	if c.Widened() || messages < len(c.Inputs) {
		c.repeatWith(min(messages, c.Required()))
	}
}
