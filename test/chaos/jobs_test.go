package main

import "testing"

func TestJobsTakeEachBatchOnceAndBeginOnDifferentClusters(t *testing.T) {
	all := batches(options{Runs: 30, kinds: kinds})
	runs := 0
	for i := range all {
		b := takeBatch(all, i%2)
		runs += b.to - b.from
		if i < 2 && b.kind.brokers != 1+2*i {
			t.Errorf("job %d begins on %s", i, b.kind.name)
		}
	}
	if left := takeBatch(all, 1); runs != 30 || left != nil {
		t.Errorf("the jobs have taken %d of 30 runs, and %v is left", runs, left)
	}
}
