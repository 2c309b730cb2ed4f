// Package slab cuts the small values of calls and answers out of larger allocations.
//
// No memory is used twice, so a value is valid for as long as anybody has it. But a value keeps its
// whole piece alive, with all that the other values of the piece point to. So pieces are small, and
// each user of a Slab says which limit bounds the number of values that are alive.
package slab

// largestShare is the largest part of a piece that one Take gets, and so the most that is wasted.
const largestShare = 4

// A Slab hands out values of one type. Its zero value is ready, for one goroutine at a time.
type Slab[T any] struct{ free []T }

// Take returns n zero values without spare capacity. A new piece has room for perPiece values.
func (s *Slab[T]) Take(n, perPiece int) []T {
	if n == 0 || n > perPiece/largestShare {
		return make([]T, n)
	}
	if n > len(s.free) {
		s.free = make([]T, perPiece)
	}
	taken := s.free[:n:n]
	s.free = s.free[n:]
	return taken
}
