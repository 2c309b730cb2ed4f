package control

import (
	"context"
	"time"
)

// Events are what has happened in a process, as far as it remembers.
type Events interface {
	// Events returns what has happened in this process and was not told yet, the oldest first.
	Events(ctx context.Context, q EventQuery) (EventPage, error)
}

// EventType says what has happened.
type EventType string

// What happens.
const (
	EventFailing     EventType = "address-failing"       // the first of a row of attempts has failed
	EventRecovered   EventType = "address-recovered"     // an address that failed was answered
	EventGivenUp     EventType = "address-given-up"      // the messages of a failing call were given up
	EventDeadLetter  EventType = "dead-letter"           // something was written to the dead-letter topic
	EventDown        EventType = "endpoint-down"         // its circuit has opened
	EventReturning   EventType = "endpoint-returning"    // its circuit lets more and more calls through
	EventUp          EventType = "endpoint-up"           // its circuit is closed again
	EventTakenOver   EventType = "partitions-taken-over" // the worker runs them from now on
	EventGivenAway   EventType = "partitions-given-away" // others are to get them
	EventLost        EventType = "partitions-lost"       // the worker could not keep them
	EventJoined      EventType = "worker-joined"
	EventLeft        EventType = "worker-left"
	EventUnreachable EventType = "worker-unreachable" // its events are missing until it answers
	EventChanged     EventType = "changed"            // by an operator
	EventMissed      EventType = "events-missed"      // there were more than the worker remembers
)

// Event is something that has happened. Which fields it has depends on the type.
type Event struct {
	ID         string      `json:"id" doc:"No other event has it"`
	Time       time.Time   `json:"time"`
	Worker     string      `json:"worker" doc:"Worker that it happened to"`
	Type       EventType   `json:"type" enum:"address-failing,address-recovered,address-given-up,dead-letter,endpoint-down,endpoint-returning,endpoint-up,partitions-taken-over,partitions-given-away,partitions-lost,worker-joined,worker-left,worker-unreachable,changed,events-missed"`
	Text       string      `json:"text" doc:"What has happened, in one sentence"`
	More       int         `json:"more,omitempty" doc:"Number of further events that this one stands for, because there were too many of the same type, function and kind"`
	Function   string      `json:"function,omitempty" doc:"namespace/name"`
	Address    string      `json:"address,omitempty" doc:"namespace/name/id"`
	Endpoint   string      `json:"endpoint,omitempty" doc:"Pattern of the functions that it serves"`
	Partitions []int32     `json:"partitions,omitempty"`
	Kind       string      `json:"kind,omitempty" doc:"What went wrong, as in the metric statefun_invoker_failures_total; of a dead letter its reason"`
	Status     int         `json:"status,omitempty" doc:"HTTP status of the answer that was a failure"`
	Error      string      `json:"error,omitempty"`
	Attempts   int         `json:"attempts,omitempty" doc:"How many have failed"`
	Seconds    float64     `json:"seconds,omitempty" doc:"How long it took, or had lasted"`
	DeadLetter string      `json:"deadLetter,omitempty" doc:"Its partition/offset"`
	Change     *AuditEntry `json:"change,omitempty" doc:"What an operator has changed"`
}

// EventQuery says which events its sender has seen.
type EventQuery struct {
	// After has the Last of the page before. Those of other processes are passed over.
	After []string
	// Since is when to begin if After has nothing of this process.
	Since time.Time
	// Wait lets the answer wait until something happens.
	Wait bool
}

// EventPage is what has happened since the page before.
type EventPage struct {
	Events []Event
	Last   string // the id of the last event that was told
}
