package main

import "testing"

func TestKafkaStreamsGetsTheThreadsOfItsBestExactTrial(t *testing.T) {
	for name, trials := range map[string]map[int]result{
		"rate":    {1: {PerSecond: 100}, 2: {PerSecond: 200}, 4: {PerSecond: 300, Problems: []string{"an output is missing"}}},
		"latency": {1: {Latency: &spread{P50: 9}}, 2: {Latency: &spread{P50: 4}}, 4: {Latency: &spread{P50: 5}}},
	} {
		if got := bestCount([]int{1, 2, 4}, func(threads int) result { return trials[threads] }); got != 2 {
			t.Errorf("%s: %d threads, want 2", name, got)
		}
	}
}
