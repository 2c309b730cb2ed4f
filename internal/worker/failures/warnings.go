package failures

import (
	"errors"
	"log/slog"
	"time"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/lograte"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

const (
	// failureLogged is the time between two warnings about one kind of failure of one function. Thousands of addresses may fail for the same
	// reason, each again and again.
	failureLogged = time.Minute

	// mostFailures bounds the size of Warnings, because the names of functions and topics come from messages.
	mostFailures = 1024
)

// Warnings limits the rate of warnings about failed calls; the failures in between are logged at debug level. Only the loop touches it.
type Warnings map[failureKind]*failureLine

// failureKind identifies the failures that share one warning.
type failureKind struct {
	function   protocol.TypeName
	why, topic string
}

type failureLine struct {
	logged     lograte.Limiter
	suppressed int // failures since the last warning
}

// Level returns the log level for a failure and, for a warning, how many were suppressed since the last one.
func (l Warnings) Level(fn protocol.TypeName, err error, now time.Time) (level slog.Level, suppressed int) {
	kind := failureKindOf(fn, err)
	line := l[kind]
	if line == nil {
		if len(l) >= mostFailures {
			clear(l)
		}
		line = &failureLine{}
		l[kind] = line
	}
	if !line.logged.Allow(now, failureLogged) {
		line.suppressed++
		return slog.LevelDebug, 0
	}
	suppressed, line.suppressed = line.suppressed, 0
	return slog.LevelWarn, suppressed
}

func failureKindOf(fn protocol.TypeName, err error) failureKind {
	kind := failureKind{function: fn}
	var topic *egress.Refusal
	var call *invoker.Error
	switch {
	case errors.As(err, &topic):
		kind.why, kind.topic = topic.Reason, topic.Topic
	case errors.As(err, &call):
		kind.why = call.Kind
	case errors.Is(err, calls.ErrRefused):
		kind.why = "refused"
	}
	return kind
}
