package statefun

import (
	"fmt"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// giveUp has the worker make a dead letter of a message for which a window or a batch has no code.
// The replay of such a letter comes from the function's own address.
func (ctx *Context) giveUp(m Message, sender TypeName) {
	if _, isBack := m.Header(workflow.UntakenHeader); isBack { // A worker without these letters would deliver it for ever.
		return
	}
	reason := fmt.Sprintf("no code has taken the message: %s has sent it to a window or a batch: "+
		"to read replies, send from an ordinary function, or else set DropUntaken", sender)
	ctx.Send(ctx.Self(), Encoded(TypeName(m.typename), m.value).WithHeaders(Header{Key: workflow.UntakenHeader, Value: []byte(reason)}))
}

// sendsToItself reports whether the answer has a message for the call's own address, besides those of giveUp.
func (w *work) sendsToItself() bool {
	return slices.ContainsFunc(w.answer.Delayed, func(m protocol.DelayedMessage) bool { return m.Target == w.target }) ||
		slices.ContainsFunc(w.answer.Messages, func(m protocol.Message) bool {
			return m.Target == w.target && protocol.MetadataValue(m.Argument, workflow.UntakenHeader) == nil
		})
}
