package main

import (
	"fmt"
	"log/slog"
	"strconv"
)

// defaultThreads are those of Kafka Streams for its start and its warm-up, and if all trials fail.
const defaultThreads = 2

// threadCounts reads the flag --streams-threads.
func threadCounts(list string) (counts []int, err error) {
	for _, text := range split(list) {
		count, err := strconv.Atoi(text)
		if err != nil || count < 1 || count > partitions {
			return nil, fmt.Errorf("%q is no number from 1 to %d, the number of partitions", text, partitions)
		}
		counts = append(counts, count)
	}
	return counts, nil
}

// bestThreads makes one trial with each count of threads, and returns the count with the highest
// rate or the lowest median latency. The trials are not reported, because the best of several runs
// is partly luck.
func bestThreads(counts []int, try func(threads int) result) (best int) {
	if len(counts) == 1 {
		return counts[0]
	}
	var highest float64
	for _, threads := range counts {
		res := try(threads)
		slog.Info("tried", "scenario", res.Scenario, "system", res.System, "threads", threads, "figure", res.figure(), "outcome", verdict(res))
		speed := res.PerSecond
		if res.Latency != nil {
			speed = 1 / res.Latency.P50
		}
		if res.ok() && speed > highest {
			best, highest = threads, speed
		}
	}
	return best
}
