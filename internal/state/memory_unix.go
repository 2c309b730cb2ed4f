//go:build unix

package state

import "syscall"

// allocate returns zeroed memory, or nil if the system gives none. The memory lies outside Go's heap, where it would count twice: the collector
// lets the heap grow to twice of what is in use.
func allocate(size int) []byte {
	memory, _ := syscall.Mmap(-1, 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	return memory
}

// release frees what allocate has returned. Nothing may point into the memory any more.
func release(memory []byte) {
	_ = syscall.Munmap(memory) // fails only for nil
}
