package module

import (
	"fmt"
	"time"
)

const (
	// DefaultDrain is the default of Application.Drain. With it a worker stops within ten seconds.
	DefaultDrain = 8 * time.Second
	// longestDrain bounds the drain time, because a function that hangs holds up the rebalances of the whole group for that long.
	longestDrain = time.Hour
)

// CheckDrain returns an error if a duration cannot be the drain time of a worker.
func CheckDrain(d time.Duration) error {
	if d > longestDrain {
		return fmt.Errorf("%s is too long: the longest drain time is %s", printDuration(d), printDuration(longestDrain))
	}
	return checkTime(d)
}

func parseDrain(text string) (*time.Duration, error) {
	d, err := both(ParseDuration, CheckDrain)(text)
	return &d, err
}
