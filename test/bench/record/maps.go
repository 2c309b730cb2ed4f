package record

import "time"

// What the functions with maps and their scenarios agree on.
const (
	// EntrySize is the length of the value of each entry in bytes.
	EntrySize = 86
	// QueueLength is how many entries bench/queue collects before it takes one for each new one.
	QueueLength = 10_000
	// EntryLifetime is the time after which the entries of bench/expiring expire.
	EntryLifetime = 2 * time.Second
)
