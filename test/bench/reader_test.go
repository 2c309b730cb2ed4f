package main

import (
	"testing"
	"time"
)

func TestKeptComparesTheLastThirdWithTheFirst(t *testing.T) {
	for name, test := range map[string]struct {
		polls [][2]int // second, and outputs so far
		want  float64
	}{
		"steady, after a late start":    {[][2]int{{9, 100}, {11, 300}, {14, 600}, {17, 900}}, 1},
		"half as fast at the end":       {[][2]int{{1, 100}, {3, 300}, {60, 600}, {66, 900}}, 0.5},
		"the first third in one poll":   {[][2]int{{1, 400}, {2, 600}, {3, 900}}, 0},
		"the last third in one poll":    {[][2]int{{1, 100}, {2, 300}, {3, 900}}, 0},
		"duplicates after the last one": {[][2]int{{1, 100}, {3, 300}, {6, 600}, {9, 900}, {20, 900}}, 1},
	} {
		r := &reader{check: &checker{outputs: 900}}
		for _, poll := range test.polls {
			r.arrivals = append(r.arrivals, arrival{time.Unix(int64(poll[0]), 0), poll[1]})
		}
		if got := r.kept(); got != test.want {
			t.Errorf("%s: %v, not %v", name, got, test.want)
		}
	}
}
