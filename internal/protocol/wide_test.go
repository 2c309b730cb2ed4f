package protocol

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestAnAccountComesBackOrIsRefused(t *testing.T) {
	var a Answer
	var written Taken
	for _, outputs := range []int{2, 0, 1} {
		a.Egresses = append(a.Egresses, make([]EgressMessage, outputs)...)
		written.Add(&a)
	}
	written.NoteWrite(StateKey{"seen", "k"}, 1)
	a.Taken = written.Append(nil)
	read, err := ParseTaken(&a, 1, 3)
	causes := []int{read.CauseOf(EgressList, 0), read.CauseOf(EgressList, 1), read.CauseOf(EgressList, 2)}
	if err != nil || !slices.Equal(causes, []int{0, 0, 2}) || !maps.Equal(read.Written, written.Written) {
		t.Fatalf("causes %v, written %v, error %v", causes, read.Written, err)
	}
	for _, bounds := range [][2]int{{4, 5}, {1, 2}} {
		if _, err := ParseTaken(&a, bounds[0], bounds[1]); err == nil {
			t.Errorf("three messages are accepted in place of %d to %d", bounds[0], bounds[1])
		}
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 10_000 {
		a.Taken = written.Append(nil)
		a.Taken[random.IntN(len(a.Taken))] = byte(random.IntN(256))
		if read, err := ParseTaken(&a, 1, 3); err == nil && max(read.CauseOf(EgressList, 2), read.Written[StateKey{"seen", "k"}]) >= read.Messages() {
			t.Fatalf("%x names a message that was not taken", a.Taken)
		}
	}
}
