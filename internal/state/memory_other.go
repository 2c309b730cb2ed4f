//go:build !unix

package state

// allocate returns zeroed memory.
func allocate(size int) []byte { return make([]byte, size) }

// release leaves the memory to the collector.
func release([]byte) {}
