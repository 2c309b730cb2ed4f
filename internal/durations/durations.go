// Package durations has what module.yaml, the flags and the worker must agree on about durations: defaults, bounds and spelling.
package durations

import (
	"fmt"
	"time"
)

const (
	// TimersPace stands in for timersWait where the worker paces its own work, and the module states none. It ends no wait of a timer.
	TimersPace = time.Minute
	// DefaultDrain is the drain time with which a worker stops within ten seconds.
	DefaultDrain = 8 * time.Second
	// longestDrain bounds the drain time, because a function that hangs holds up the rebalances of the whole group for that long.
	longestDrain = time.Hour
)

// CheckDrain returns an error if a duration cannot be the drain time of a worker.
func CheckDrain(d time.Duration) error {
	switch {
	case d < 0:
		return fmt.Errorf("%v is negative", d)
	case d > longestDrain:
		return fmt.Errorf("%s is too long: the longest drain time is %s", Format(d), Format(longestDrain))
	}
	return nil
}

// Format writes a duration as module.yaml does: as a whole number of the largest possible unit.
func Format(d time.Duration) string {
	for _, u := range []struct {
		name string
		size time.Duration
	}{{"h", time.Hour}, {"min", time.Minute}, {"s", time.Second}, {"ms", time.Millisecond}, {"µs", time.Microsecond}} {
		if d != 0 && d%u.size == 0 {
			return fmt.Sprintf("%d%s", d/u.size, u.name)
		}
	}
	if d == 0 {
		return "0s"
	}
	return fmt.Sprintf("%dns", d)
}
