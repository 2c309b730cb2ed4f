package runs

import (
	"reflect"
	"slices"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file gives the messages that no code takes to the worker, which keeps them as dead letters.

const runHasEnded = "its run has ended"

// giveUp sends a message with a header for which the worker does not deliver it.
func (a *address) giveUp(message statefun.TypedValue, reason string) {
	if !a.DropsUntaken {
		a.ctx.Send(a.self, identified(message, a.id, a.at, wire.UntakenHeader, "no code has taken the message: "+reason))
	}
}

func (a *address) giveUpSignals(reason string, signals ...*packed) {
	for _, signal := range signals {
		if !isCancel(signal.Type) {
			a.giveUp(signal.typed(), reason)
		}
	}
}

// giveUpAgain takes a message of giveUp that a worker of the last release has delivered. It goes round
// until a newer worker has the partition. A delay could count from the old time of the message.
func (a *address) giveUpAgain(m statefun.Message, reason string) {
	again := statefun.Encoded(m.Type(), m.Bytes()).WithHeaders(statefun.Header{Key: wire.UntakenHeader, Value: []byte(reason)})
	a.ctx.SendAt(a.ctx.Now().Add(time.Minute), a.self, again)
}

// giveUpKept is called before a new run replaces the history of a failed one, whose signals would go with it.
func (a *address) giveUpKept() error {
	h, err := a.readHistory(false)
	if h == nil {
		return err
	}
	for _, signal := range h.Unread {
		if !slices.ContainsFunc(a.box.Signals, func(p *packed) bool { return reflect.DeepEqual(p, signal) }) {
			a.giveUpSignals(runHasEnded, signal)
		}
	}
	return nil
}
