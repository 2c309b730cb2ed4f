package main

import (
	"fmt"
	"testing"
)

func TestEachWindowNeedsItsWholeSumInAnyOrder(t *testing.T) {
	type bucket struct {
		key   string
		start int64
	}
	stream, sums := tumbling{ids: 7, windows: 3, size: 1000, begin: 5000}, map[bucket]int64{}
	eachInput(t, stream.payments(), func(key string, p struct{ Time, Cents int64 }) { sums[bucket{key, p.Time / 1000 * 1000}] += p.Cents })
	for _, lost := range []int64{0, 1} {
		sums[bucket{"id-3", 8000}] -= lost
		check := newChecker(stream.sums())
		for b, cents := range sums {
			if cents > 0 {
				check.add([]byte(b.key), fmt.Appendf(nil, `{"start":%d,"end":%d,"cents":%d}`, b.start, b.start+1000, cents))
			}
		}
		if len(check.problems()) != int(lost) || check.outputs != 4*7 {
			t.Errorf("with %d cents lost, %d outputs have the problems %v", lost, check.outputs, check.problems())
		}
	}
}
