package main

import (
	"fmt"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

func TestRekeyedOrdersMayComeInAnyOrderButMustBeCountedUp(t *testing.T) {
	w := shape{perID: 3, rekeyed: true}.workload(3)
	for counts, exact := range map[[3]int]bool{{1, 2, 3}: true, {3, 1, 2}: false, {1, 2, 2}: false, {1, 2, 4}: false, {0, 1, 2}: false} {
		check := newChecker(w)
		for i, count := range counts {
			seq := 2 - i
			check.add([]byte(record.ID(w.ids[seq])), fmt.Appendf(nil, `{"seq":%d,"count":%d,"cents":%d}`, seq, count, count*orderCents))
		}
		if (len(check.problems()) == 0) != exact {
			t.Errorf("the counts %v have the problems %v", counts, check.problems())
		}
	}
}
