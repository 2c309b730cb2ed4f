package state

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"
)

func TestTheLastRowOfAKeyCountsInAChangeOfAnySize(t *testing.T) {
	s, r := mustOpen(t, inMemory()), rand.New(rand.NewPCG(1, 2))
	var keys [500][]byte
	for i := range keys {
		keys[i] = drawRow(r, 100).Key
	}
	for step, size := range []int{0, 1, fewestOrdered, 300, 3000, mostOrdered + 100} {
		rows, model := make([]Row, size), map[string][]byte{}
		for i := range rows {
			rows[i] = Row{keys[r.IntN(len(keys))], [][]byte{nil, {}, {byte(i), byte(i >> 8)}}[r.IntN(3)]}
			model[string(rows[i].Key)] = rows[i].Value
		}
		mustApply(t, s, Change{Rows: rows, Position: at(int64(step))})
		for key, want := range model {
			if got, err := s.Get(0, []byte(key)); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("after %d rows, %q is %v, %v; want %v", size, key, got, err, want)
			}
		}
	}
}

func TestTheRowsOfAUsualCommitAreSorted(t *testing.T) {
	var rows []Row
	for _, id := range rand.New(rand.NewPCG(1, 2)).Perm(1000) {
		rows = append(rows, counterRow(10_000+800*id, nil))
	}
	rows = append(rows, Row{Key: ProgressKey("in", 0)})
	order, descents := rowOrder{}.of(rows), 0
	for i := 1; i < len(rows); i++ {
		if bytes.Compare(rows[order.index(i-1)].Key, rows[order.index(i)].Key) >= 0 {
			descents++
		}
	}
	if descents > len(rows)/10 {
		t.Errorf("%d of %d rows come behind a higher key", descents, len(rows))
	}
}
