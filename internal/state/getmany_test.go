package state

import (
	"math/rand/v2"
	"reflect"
	"testing"
)

func TestGetManyAgreesWithAMap(t *testing.T) {
	s, r, model := mustOpen(t, inMemory()), rand.New(rand.NewPCG(1, 2)), cacheModel{{}, {}}
	s.cache = newRowCache(0)
	for step := range int64(150) {
		rows := make([]Row, r.IntN(4*rowsAtOnce))
		for i := range rows {
			rows[i] = drawRow(r, 200)
		}
		values, done := make([][]byte, len(rows)), make([]bool, len(rows))
		lookups := make([]Lookup, len(rows))
		for i := range rows {
			lookups[i] = Lookup{int32(i % 2), rows[i].Key, &values[i], &done[i]}
		}
		s.GetMany(lookups)
		for i, got := range values {
			_, cached := s.cache.get(int32(i%2), rows[i].Key)
			inMemory := cached || s.filters.lacks(int32(i%2), rows[i].Key)
			if want := model[i%2][string(rows[i].Key)]; done[i] != inMemory || done[i] && !reflect.DeepEqual(got, want) {
				t.Fatalf("step %d: %q is %.20q, %v; want %.20q", step, rows[i].Key, got, done[i], want)
			}
			clear(got[:cap(got)]) // it is the caller's
		}
		p := r.Int32N(2)
		mustApply(t, s, Change{p, rows, at(step)})
		for _, row := range rows {
			model[p][string(row.Key)] = row.Value
		}
		if step == 100 && s.Wipe(p) == nil {
			clear(model[p])
		}
	}
}
