package main

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
)

// defaultThreads are those of Kafka Streams for its start and its warm-up, and if all trials fail.
const defaultThreads = 2

// parseCounts reads a flag with numbers of threads or processes.
func parseCounts(list string) (counts []int, err error) {
	for _, text := range split(list) {
		count, err := strconv.Atoi(text)
		if err != nil || count < 1 || count > partitions {
			return nil, fmt.Errorf("%q is no number from 1 to %d, the number of partitions", text, partitions)
		}
		counts = append(counts, count)
	}
	return counts, nil
}

// tuned returns s with the number of threads or processes that suits it in a scenario.
func (l *lab) tuned(ctx context.Context, q scenario, s system, missing string) system {
	tune := func(setting *int, counts []int) {
		*setting = bestCount(counts, func(count int) result {
			*setting = count
			return measure(ctx, l, q, s, missing)
		})
	}
	if s.Name == streams && q.Name != "start" {
		tune(&s.threads, l.threads)
	} else if strings.HasPrefix(q.Name, pythonPrefix) {
		tune(&s.processes, l.processes)
	}
	return s
}

// bestCount makes one trial with each count, and returns the count with the highest
// rate or the lowest median latency. The trials are not reported, because the best of several runs
// is partly luck.
func bestCount(counts []int, try func(count int) result) (best int) {
	if len(counts) == 1 {
		return counts[0]
	}
	var highest float64
	for _, count := range counts {
		res := try(count)
		slog.Info("tried", "scenario", res.Scenario, "system", res.System, "count", count, "figure", res.figure(), "outcome", verdict(res))
		speed := res.PerSecond
		if res.Latency != nil {
			speed = 1 / res.Latency.P50
		}
		if res.ok() && speed > highest {
			best, highest = count, speed
		}
	}
	return best
}
