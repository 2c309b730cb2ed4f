package worker

import (
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
)

const (
	// answersAtOnce bounds the answers that are applied before the loop looks at the rest again.
	answersAtOnce = 64

	// roundsWithoutNews is how often a function may ask for states that it was sent already.
	roundsWithoutNews = 3
	// rounds is how often one batch may be answered by a request for states.
	rounds = 100
)

// applyAnswers applies answers, up to a bound, for as long as there is room in the transaction.
func (w *runningWorker) applyAnswers(in *calls.Inbox) {
	for range answersAtOnce {
		a := in.Next()
		if a == nil {
			return
		}
		w.now = time.Now() // a delayed message counts from here
		w.answered(a)
	}
}

// answered takes a call back. A call of a task that is no longer the one running, or that was abandoned, is dropped
// with all its effects: another call of its messages has been or will be made.
func (w *runningWorker) answered(a *calls.Answer) {
	c := a.Call
	if w.calls.CheckLarge(a) {
		return // it comes back
	}
	w.dispatcher.End(c, w.now)
	w.dispatcher.Answers.Applied(a.Size)
	w.metrics.answered(a)
	if !w.partitions.runs(c.Task) || !c.Task.Current(c.Call) || w.end.stopping() {
		w.dispatcher.Idle(c.Endpoint(), c.Queue)
		w.forgetLateFailure(c)
		traceFailed(a, errDropped, w.now)
		return
	}
	if trial := c.Endpoint().Trial(); trial != nil && w.trialAnswered(a, trial) {
		return
	}
	switch invalid := asInvalid(a.Err); {
	case invalid != nil && a.Context.Err() == nil:
		w.invalidMessage(a, invalid)
	case errors.Is(a.Err, calls.ErrState): // this machine's fault, not the function's: its policy must not drop the message
		w.end.fail(fmt.Errorf("state folder %s: %w", w.StateDir, a.Err))
	case a.Err != nil:
		w.failures.failed(a, a.Err, w.now)
	case a.Asks:
		w.resend(a)
	default:
		w.dispatcher.Answered(c, w.now) // its place was taken until now
		w.apply(w.partitions[c.Task.Partition], a)
	}
}

// apply takes the effects of an answer as one step.
func (w *runningWorker) apply(p *partition, a *calls.Answer) {
	c := a.Call
	if err := c.Task.Check(c.Call, &a.Effects); err != nil {
		err = fmt.Errorf("%w: %w", calls.ErrRefused, err)
		if calls.Doubt(c, err) {
			w.makeCall(w.dispatcher.Resend(w.epoch.ctx, c, w.now))
			return
		}
		w.failures.failed(a, err, w.now)
		return
	}
	if a.Bulky {
		w.effects.bulk.bytes += a.Size
	}
	if a.BeginsChains {
		w.effects.begun += len(a.Effects.Messages)
	}
	if w.recorder.Wants(c.Target, recording.Answered) {
		head := recording.Head{Outcome: recording.Answered, Generation: c.Spec.Generation, Time: w.now, Took: a.Ended.Sub(c.Started)}
		w.recorder.Add(c.Task, c.Call, head, a.Body)
	}
	since := c.Since()
	w.accepted(c.Call)
	if err := c.Task.Apply(c.Call, &a.Effects, w.now); err != nil {
		w.end.fail(err)
		return
	}
	w.traceApplied(a)
	w.failingEnded(control.EventRecovered, w.book.Ended(a.Target))
	w.failures.progress.Answered(a.Target.Type, w.now.Sub(c.Started), w.now)
	w.metrics.flows.answered(a)
	sender := w.metrics.function(a.Target.Type)
	w.effects.latencies = append(w.effects.latencies, latency{sender.latency, since})
	for _, e := range a.Effects.Messages {
		if w.messages.Send(p.id, e, w.now) {
			sender.sentThroughMailbox.Inc()
		} else {
			sender.sentLocal.Inc()
		}
	}
	sender.egress.Add(float64(len(a.Records) + len(a.Parcels)))
	for _, r := range a.Records {
		w.effects.addRecord(r)
	}
	for _, parcel := range a.Parcels {
		p.outbox.Put(w.now, a.Target.ID, parcel.Target, parcel.Payload)
	}
	for _, m := range a.Mismatches {
		w.failures.mismatched(a, m, w.now)
	}
}

var errKeepsAsking = errors.New("the function keeps asking for states that it was sent")

// keepsAsking tells a function that has asked so often for states already, and now for so many new ones, that it will not stop.
func keepsAsking(asked, news int) bool {
	return asked >= rounds || news == 0 && asked >= roundsWithoutNews
}

// resend registers the states that a function asks for and sends the same messages once more.
func (w *runningWorker) resend(a *calls.Answer) {
	c := a.Call
	register := w.states.Register
	if a.Renews {
		register = w.states.Renew
	}
	news, err := register(c.Target.Type, a.Missing)
	if keepsAsking(c.Rounds, news) {
		err = errKeepsAsking
	}
	if err != nil {
		w.failures.failed(a, fmt.Errorf("%w: %w", calls.ErrRefused, err), w.now)
		return
	}
	c.Task.Again(c.Call)
	w.makeCall(w.dispatcher.Resend(w.epoch.ctx, c, w.now))
}
