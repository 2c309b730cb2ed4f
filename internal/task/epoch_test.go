package task

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func TestASourceKeepsOnlyTheEpochsOfUnfinishedRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := NewSource("in", 0, [16]byte{}, state.Progress{})
		s.buffered = rapid.IntRange(0, 1).Draw(t, "buffered")
		var log []int32 // the epoch of each offset, which is also the record's number here
		var epoch int32
		open := map[uint64]bool{}
		t.Repeat(map[string]func(*rapid.T){
			"fetch": func(t *rapid.T) {
				from := max(0, len(log)-rapid.IntRange(0, 3).Draw(t, "repeated records"))
				for range rapid.IntRange(1, 5).Draw(t, "new records") {
					epoch += rapid.Int32Range(0, 1).Draw(t, "elections")
					log = append(log, epoch)
				}
				for offset := from; offset < len(log); offset++ {
					s.NoteEpochs([]EpochStart{{Offset: int64(offset), Epoch: log[offset]}})
				}
				for offset := from; offset < len(log); offset++ {
					if number, fresh := s.read(int64(offset), 1); fresh {
						open[number] = true
					}
				}
			},
			"finish": func(t *rapid.T) {
				for _, number := range slices.Sorted(maps.Keys(open)) {
					if rapid.IntRange(0, 3).Draw(t, "progress") > 0 {
						s.finish(number)
						delete(open, number)
					}
				}
			},
			"cut": func(t *rapid.T) {
				if s.advance(); len(s.epochs) > len(open)+1 {
					t.Fatalf("%d unfinished records keep the epochs %v", len(open), s.epochs)
				}
			},
			"": func(t *rapid.T) {
				for number := range open {
					if got := s.epochOf(int64(number)); got != log[number] {
						t.Fatalf("offset %d has the epoch %d, want %d", number, got, log[number])
					}
				}
			},
		})
	})
}
