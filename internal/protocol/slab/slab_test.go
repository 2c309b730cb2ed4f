package slab

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"weak"
)

func TestASlabActsAsMake(t *testing.T) {
	var s Slab[byte]
	var got, want [][]byte
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 2000 {
		n := random.IntN(200)
		taken, made := s.Take(n, 512), make([]byte, n)
		if taken == nil || cap(taken) != n || !bytes.Equal(taken, made) {
			t.Fatalf("%d bytes are %v, with a capacity of %d", n, taken, cap(taken))
		}
		for j := range n {
			taken[j], made[j] = byte(i), byte(i)
		}
		got, want = append(got, taken), append(want, made)
	}
	if !slices.EqualFunc(got, want, bytes.Equal) {
		t.Error("a value was overwritten")
	}
}

func TestSmallValuesShareAnAllocation(t *testing.T) {
	var s Slab[byte]
	if n := testing.AllocsPerRun(100, func() {
		for range 8 {
			s.Take(60, 512)
		}
	}); n != 1 {
		t.Errorf("%v allocations for eight small values", n)
	}
}

func TestAValueKeepsOnlyItsOwnPiece(t *testing.T) {
	var s Slab[byte]
	kept := s.Take(64, 512)
	var others []weak.Pointer[byte]
	for range 79 {
		others = append(others, weak.Make(&s.Take(64, 512)[0]))
	}
	runtime.GC()
	if alive := slices.DeleteFunc(others, func(p weak.Pointer[byte]) bool { return p.Value() == nil }); len(alive) > 7+8 {
		t.Errorf("%d values are alive, which is more than the first and the last piece have", len(alive))
	}
	runtime.KeepAlive(kept)
	runtime.KeepAlive(&s)
}
