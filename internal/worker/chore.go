package worker

import "log/slog"

// chore is work that a worker repeats by itself now and then. It logs failures, but leaves an outage of the brokers to the one
// line of ownership, and to readiness. Only the loop touches it.
type chore struct {
	log     *slog.Logger
	warning string
	owned   *ownership

	failed bool // the last time, while the group could be reached
}

// ended takes in how the work went. One failure is not logged: it may be the first sign of an outage, of which the group's
// client learns some seconds later.
func (c *chore) ended(err error) {
	again := c.failed
	c.failed = err != nil && c.owned.away == nil
	if again && c.failed {
		c.log.Warn(c.warning, "error", err)
	}
}
