package dispatch

import (
	"slices"
	"time"
)

// Obstacle is why the ready addresses of an endpoint are not called now.
type Obstacle uint8

// The obstacles, as they are looked for.
const (
	None         Obstacle = iota
	AnswersFull           // answers that were read and are not applied yet use up their limit
	SlotsUsed             // all calls that the worker may make are in flight, or the rest is kept for other endpoints
	LimitReached          // as many calls are in flight as help the endpoint
	CircuitOpen           // the endpoint is down, or is coming back
	Throttled             // the endpoint has refused calls because there were too many
	Paused                // an operator has paused the function
	RequestsWait          // too many requests of the function wait for a service
	MemoryUsed            // the messages of its calls in flight use up its share of the read budget
)

// String is the obstacle as metrics and logs name it.
func (o Obstacle) String() string {
	return [...]string{"none", "answers", "in-flight", "endpoint-limit", "circuit", "throttled", "paused", "http-requests", "memory"}[o]
}

// Obstacle is what kept the endpoint from its next call when it was looked at last.
func (e *Endpoint) Obstacle() Obstacle { return e.obstacle }

// Backlog reports whether addresses wait for their turn at any endpoint.
func (d *Dispatcher) Backlog() bool {
	return slices.ContainsFunc(d.endpoints, func(e *Endpoint) bool { return e.Ready() > 0 })
}

// findObstacle finds what keeps an endpoint from its next call.
func (d *Dispatcher) findObstacle(e *Endpoint, now time.Time) Obstacle {
	switch {
	case e.paused:
		return Paused
	case e.held:
		return RequestsWait
	case d.answersFull:
		return AnswersFull
	case !d.slots.allow(e, d.Limits.InFlight-d.flight.count):
		return SlotsUsed
	case e.counted(now) >= e.limit.now():
		return LimitReached
	case !e.circuit.Allows(now, e.flight-e.stalled):
		return CircuitOpen
	case d.carriesEnough(e):
		return MemoryUsed
	case e.counted(now)+e.resting(now) >= e.limit.now(): // last: places that are let go of are for calls that are made now
		return Throttled
	}
	return None
}
