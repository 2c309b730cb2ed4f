package rehearsal

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// delayPart is the part of a delayed message that has its delay.
const delayPart = ":delay"

const (
	// shortestDelay is the most that functions wait for a deadline that has passed.
	shortestDelay = time.Second
	// roundDelay divides the delays that people write into their code, and few of those that come from a clock.
	roundDelay = 50 * time.Millisecond
)

// waitsForDeadline reports whether a delay is shorter than before because it is the time that is left until a deadline. Two runs do not show
// such noise if the deadline has passed, or if the delay is rounded to minutes. A constant that was made shorter looks the same, so something else
// has to show that the delay comes from the clock: an odd length, the other calls of the function, or the deadline among what the call was given.
func (c *comparison) waitsForDeadline(where string, before any, now []any) bool {
	was, errBefore := time.ParseDuration(leafText(before))
	is, errNow := time.ParseDuration(leafText(now[0]))
	if errBefore != nil || errNow != nil || is >= was || c.before.began.IsZero() || slices.ContainsFunc(now, func(v any) bool { return v != now[0] }) {
		return false
	}
	unit := time.Second
	if was%time.Minute == 0 && is%time.Minute == 0 && was > time.Minute {
		unit = time.Minute
	}
	deadline := period{c.before.began.Add(was - unit), c.before.ended.Add(was + unit)}
	due := period{c.now[0].began.Add(is), c.now[0].ended.Add(is)}
	passed := is <= shortestDelay && deadline.from.Before(due.to)
	if !passed && !deadline.overlaps(due) {
		return false
	}
	return was%roundDelay != 0 || c.isUnsteady != nil && c.isUnsteady(where) || was > unit && c.wasGiven(deadline)
}

// wasGiven reports whether an input or a state of the call has a time of a period.
func (c *comparison) wasGiven(p period) bool {
	return slices.ContainsFunc(c.inputs, func(in recording.Input) bool { return p.isIn(partsOf(in.Argument), 0) }) ||
		slices.ContainsFunc(c.sent, func(s protocol.StateValue) bool { return s.Present && p.isIn(stateTree(s), 0) })
}

// isIn reports whether a leaf of a tree is a time of the period.
func (p period) isIn(tree any, depth int) bool {
	var parts []any
	switch v := tree.(type) {
	case map[string]any:
		parts = valuesOf(v, func(string) bool { return true })
	case []any:
		parts = v
	default:
		return len(p.formsOf(leafText(tree))) > 0
	}
	return depth < deepest && slices.ContainsFunc(parts, func(part any) bool { return p.isIn(part, depth+1) })
}
