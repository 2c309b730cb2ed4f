// Package eventtime has the constants for the times of messages, which are Unix milliseconds.
package eventtime

import "math"

const (
	// Precision is by how many milliseconds times may differ and still count as one.
	Precision = 250
	// Unknown is the time of a record that has neither a usable timestamp nor a floor.
	Unknown = 1
	// None lies before the time of every message.
	None = math.MinInt64
)
