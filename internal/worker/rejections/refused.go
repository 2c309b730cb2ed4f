package rejections

import (
	"bytes"
	"errors"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// refusedKey is the metadata of an answer by which a workflow refuses the message of a web client.
// Its value is the reason.
const refusedKey = workflow.RefusedHeader

// KeepUntaken makes a dead letter of each message that a function has not taken, unless a web client
// waits for the refusal. A client that got 202 may never ask again. Call it BEFORE the answer is
// applied, while the call still has its messages.
func (h *Handler) KeepUntaken(c *calls.Call) {
	for _, m := range c.Untaken {
		h.giveUp(c, m.Envelope, "a function has not taken a message", errors.New(m.Reason))
	}
	for i := range c.Effects.Messages {
		answer := &c.Effects.Messages[i]
		if !web.IsRequest(&answer.Target) {
			continue
		}
		reason := refusalIn(answer.Invocation)
		if reason != "" && !h.ClientWaits(answer.Target) {
			h.keepRefused(c, answer.Target, errors.New(reason))
		}
	}
}

// keepRefused finds the message of a request among those of the call, and gives it up as onFailure
// says.
func (h *Handler) keepRefused(c *calls.Call, request protocol.Address, why error) {
	at := slices.IndexFunc(c.Invocations(), func(invocation []byte) bool {
		caller := web.Caller(c.Target, invocation)
		return caller != nil && *caller == request
	})
	if at < 0 {
		return
	}
	message := protocol.Envelope{Target: c.Target, Invocation: c.Invocations()[at]}
	h.giveUp(c, message, "a workflow has refused a message whose web client does not wait", why)
}

func (h *Handler) giveUp(c *calls.Call, message protocol.Envelope, what string, why error) {
	level, hidden := h.Failures.Warnings.Level(c.Target.Type, why, h.State.Now())
	h.Log.Log(c.Context, level, what, "address", c.Target.String(), "error", why, "hidden_before", hidden)
	if c.Spec.OnFailure == module.FailureSkip {
		h.Failures.Loop.Skipped(c.Target.Type, 1, h.State.Now())
		return
	}
	h.DeadLetter(c.Task.Partition, task.Dropped{Envelope: message}, why)
}

// refusalIn returns the reason of an answer that is a refusal, and is empty for all other answers.
func refusalIn(invocation []byte) string {
	if !bytes.Contains(invocation, []byte(refusedKey)) {
		return ""
	}
	// A malformed answer has no metadata, and the task reports it.
	message, _ := task.CutOrigin(invocation)
	_, argument, _ := protocol.ParseInvocation(protocol.WithoutTrace(message))
	metadata, _ := protocol.Metadata(argument)
	for _, entry := range metadata {
		if entry.Key == refusedKey {
			return string(entry.Value)
		}
	}
	return ""
}
