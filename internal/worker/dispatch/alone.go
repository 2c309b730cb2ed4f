package dispatch

import "time"

// This file decides whether the worker may trade latency for the throughput of an endpoint. It may
// if no other function expects prompt calls.

const (
	// BacklogFrom is how long a message must have waited for its call to count as part of a backlog.
	BacklogFrom = 40 * time.Millisecond
	// promptFor is for how long after a call without a backlog more such calls are expected.
	promptFor = 30 * time.Second
	// downstreamFor is that time for the messages of another function's backlog. It spans a commit.
	downstreamFor = 250 * time.Millisecond
)

// recentCalls is what an endpoint's calls have shown of its backlog.
type recentCalls struct {
	promptUntil     time.Time // until when calls without a backlog are expected
	downstreamUntil time.Time // until when the messages of another function's backlog are expected
	ofBacklog       bool      // the last call was part of a backlog
}

// noteAge notes a call that is about to begin, with its Waited and its Age.
//
// The second function of a chain has no queue, because its messages come first. It still works off
// the backlog of the first one, which its messages show by being old when they arrive.
func (e *Endpoint) noteAge(now time.Time, waited, age time.Duration) {
	r := &e.recent
	r.ofBacklog = true
	switch {
	case age-waited >= BacklogFrom:
		r.downstreamUntil = now.Add(downstreamFor)
	case waited < BacklogFrom || e.flight+e.Ready() == 0: // the only call of a function has waited for others
		r.promptUntil, r.ofBacklog = now.Add(promptFor), false
	}
}

func (e *Endpoint) isDownstream(now time.Time) bool { return now.Before(e.recent.downstreamUntil) }

// expectsPromptCalls reports whether the next message of the endpoint may find no backlog. That
// holds for an idle function however long ago its last call was, or each call of a function that
// is rarely used would wait behind the pipeline of another.
func (e *Endpoint) expectsPromptCalls(now time.Time) bool {
	idle := !e.called.IsZero() && e.Ready() == 0 && !e.isCanary() && !e.isDownstream(now)
	return idle || now.Before(e.recent.promptUntil)
}

// findAlone tells each endpoint whether it is Alone.
//
// Each backlog begins with a prompt call. That call keeps neither its own function from being
// alone, nor those downstream while the backlog lasts.
func (d *Dispatcher) findAlone(now time.Time) {
	var last *Endpoint
	prompt := 0
	for _, e := range d.endpoints {
		if e.expectsPromptCalls(now) {
			prompt, last = prompt+1, e
		}
	}
	hasBacklog := prompt == 1 && last.recent.ofBacklog && last.Ready() > 0
	for _, e := range d.endpoints {
		p := &e.limit.pipeline
		p.alone = prompt == 0 || prompt == 1 && e == last || hasBacklog && e.isDownstream(now)
		if !p.alone && p.before > 0 {
			e.limit.drainPipeline(now)
		}
	}
}

// Alone reports whether all other functions have backlogs, are downstream of one, or have never
// been called.
func (e *Endpoint) Alone() bool { return e.limit.pipeline.alone }
