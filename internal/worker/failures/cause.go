package failures

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/wording/failedcall"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// States go on expiring while a function's own code fails, and wait during an outage. Timers and
// watermarks wait during an outage too (outage.go). This file tells the two apart.

type cause uint8

const (
	causeOutage  cause = iota // The server is away or refuses by itself, or a deployment is awaited.
	causeCode                 // The function has failed, was busy, or has given an answer that is refused.
	causeSilence              // No answer has come, which the code or its server may have caused.
)

// serverRefusals are in the texts with which the servers of our SDKs refuse a call by themselves.
// Our SDKs, also those of 0.9.0, give these the same statuses as a function's errors.
var serverRefusals = []string{"the server is stopping", "the worker does not offer the feature", "there is no function "}

func causeOf(err error) cause {
	call, is := errors.AsType[*invoker.Error](err)
	switch {
	case isFixable(err), errors.Is(err, invoker.ErrNoRoom):
		return causeOutage
	case errors.Is(err, calls.ErrRefused), mapstate.LimitOf(err) != "":
		return causeCode
	case !is, call.OtherWiring, call.Reach == invoker.ReachedNever:
		return causeOutage
	}
	switch call.Kind {
	case invoker.KindFunction, invoker.KindPanic, invoker.KindAnswerTooLarge:
		return causeCode
	case invoker.KindReadTimeout, invoker.KindCallTimeout, invoker.KindClosed:
		return causeSilence
	}
	return causeOfStatus(err)
}

func causeOfStatus(err error) cause {
	answer, is := errors.AsType[*failedcall.StatusError](err)
	switch {
	case !is:
		return causeOutage
	case answer.Status == 504:
		return causeSilence
	case answer.FromProxy, slices.ContainsFunc(serverRefusals, func(text string) bool { return strings.Contains(answer.Text, text) }):
		return causeOutage
	case answer.Status == 500, answer.Status == 429:
		return causeCode
	}
	return causeOutage
}

// countFailed tells the task whether the time of a failed call counts for expiry.
func (h *Handler) countFailed(c *calls.Call, err error, now time.Time) {
	why := causeOf(err)
	if why == causeOutage && isDown(err) {
		c.Endpoint().AwayAt = now // Behind an open circuit, the other addresses do not notice the outage.
	}
	if _, differs := h.differs(c, err); differs {
		why = causeOutage
	}
	h.count(&c.Call, why, now)
}

// Abandon cancels the attempts of a call for an operator. Those that have failed count for expiry,
// so that the next call does not get a state again that has expired meanwhile.
func (h *Handler) Abandon(c *dispatch.Call, now time.Time) {
	if was, failing := h.Book.Of(c.Target); failing && !was.Last.At.Before(c.Started) {
		h.count(c, was.Last.cause, now)
	}
	c.Abandon()
}

func (h *Handler) count(c *dispatch.Call, why cause, now time.Time) {
	answered := c.Endpoint().AnsweredAt
	if c.Spec.Transport.Kind == module.TransportInProcess {
		answered = now
	}
	if why.isOutage(c.Started, answered, now) {
		c.StopCounting()
		return
	}
	was, _ := h.Book.Of(c.Target)
	c.CountFailure(time.UnixMilli(max(was.outageAt, c.Endpoint().AwayAt.UnixMilli())), now)
}

// isOutage reports whether the server of a call that has failed counts as down. A silent server is
// up if it has answered another call in the second half of this one. An earlier answer may be the
// last one of a server that has frozen.
func (why cause) isOutage(began, answered, now time.Time) bool {
	return why == causeOutage || why == causeSilence && now.Sub(answered) > now.Sub(began)/2
}
