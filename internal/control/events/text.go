package events

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// text says in one sentence what has happened.
func text(e *control.Event) string {
	if e.More > 0 {
		return textOfMany(e)
	}
	switch e.Type {
	case control.EventFailing:
		return fmt.Sprintf("%s fails: %s", e.Address, e.Error)
	case control.EventRecovered:
		return fmt.Sprintf("%s is answered after %s", e.Address, failures(e))
	case control.EventGivenUp:
		return fmt.Sprintf("stopped retrying the messages of %s after %s: %s", e.Address, failures(e), e.Error)
	case control.EventDeadLetter:
		return fmt.Sprintf("wrote dead letter %s%s: %s", e.DeadLetter, of(e.Address), e.Error)
	case control.EventDown:
		return fmt.Sprintf("endpoint %s is down, its messages wait: %s", e.Endpoint, e.Error)
	case control.EventReturning:
		return fmt.Sprintf("endpoint %s answers again and gets more and more calls", e.Endpoint)
	case control.EventUp:
		return fmt.Sprintf("endpoint %s is back after %s", e.Endpoint, took(e))
	case control.EventTakenOver:
		return fmt.Sprintf("took over %s in %s", partitions(e), took(e))
	case control.EventGivenAway:
		return "gives " + partitions(e) + " to other workers"
	case control.EventLost:
		return "lost " + partitions(e) + ": " + e.Error
	case control.EventJoined:
		return "joined the application"
	case control.EventLeft:
		return "left the application: " + cmp.Or(e.Error, "it was told to stop")
	case control.EventChanged:
		return e.Change.Sentence()
	}
	return e.Error
}

// textOfMany is text for an event that stands for others.
func textOfMany(e *control.Event) string {
	of, kind := of(cmp.Or(e.Function, e.Endpoint)), ""
	if e.Kind != "" {
		kind = " (" + e.Kind + ")"
	}
	switch e.Type {
	case control.EventFailing:
		return fmt.Sprintf("%d more addresses%s fail%s", e.More, of, kind)
	case control.EventRecovered:
		return fmt.Sprintf("%d more addresses%s are answered after failures", e.More, of)
	case control.EventGivenUp:
		return fmt.Sprintf("stopped retrying %d more calls%s%s", e.More, of, kind)
	case control.EventDeadLetter:
		return fmt.Sprintf("wrote %d more dead letters%s%s", e.More, of, kind)
	case control.EventMissed:
		return fmt.Sprintf("%d events are missing here: the worker does not remember them any more", e.More)
	}
	return fmt.Sprintf("%d more events%s of the type %s%s", e.More, of, e.Type, kind)
}

func of(what string) string {
	if what == "" {
		return ""
	}
	return " of " + what
}

func failures(e *control.Event) string {
	if e.Attempts == 1 {
		return "1 failed attempt"
	}
	return fmt.Sprintf("%d failed attempts in %s", e.Attempts, took(e))
}

func took(e *control.Event) time.Duration {
	exact := time.Duration(e.Seconds * float64(time.Second))
	if exact < time.Second {
		return exact.Round(time.Millisecond)
	}
	return exact.Round(100 * time.Millisecond)
}

func partitions(e *control.Event) string {
	if len(e.Partitions) == 1 {
		return fmt.Sprint("partition ", e.Partitions[0])
	}
	return "partitions " + strings.Trim(fmt.Sprint(e.Partitions), "[]")
}
