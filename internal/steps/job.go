package steps

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/panics"
)

const (
	// stuckAfter is how long a report waits for a function that ignores its deadline. Until then,
	// neither the next attempt nor a compensation can overtake the function.
	stuckAfter = 30 * time.Second
	// logEvery is how often a step logs a failure of one kind. Each failure is in the journal and in the metrics.
	logEvery = time.Minute
)

// The causes with which the context of an attempt is cancelled.
var (
	errStopped   = errors.New("it was cancelled")
	errAbandoned = errors.New("no worker waits for the attempt any more")
	errShutdown  = errors.New("the process stops")
)

// A job is one attempt.
type job struct {
	step     *servedStep
	key, tag string
	number   int
	function func(context.Context) Report

	id       digest
	began    time.Time
	ctx      context.Context
	cancel   context.CancelCauseFunc
	returned chan struct{} // is closed when the function has returned
	ended    chan struct{} // is closed when report is set
	report   []byte        // nil: the attempt was broken off, and counts as lost

	// The Server's mutex guards these.
	listeners            int
	isAbandoned, isStuck bool
}

var closed = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// endedJob stands for an answer for which no function runs.
func endedJob(report []byte) *job { return &job{ended: closed, report: report} }

// call runs the function within its time-out. The stack is that of a panic.
func (j *job) call(ctx context.Context) (report Report, stack []byte) {
	ctx, cancel := context.WithTimeout(ctx, j.step.Timeout)
	defer cancel()
	defer func() {
		if value := recover(); value != nil {
			report, stack = Report{Error: fmt.Sprintf("panic: %v", value), Place: panics.Place()}, debug.Stack()
		}
		report = report.bounded()
	}()
	report = j.function(ctx)
	if report.isInterrupted() && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		report.Error = j.lateness() + ": " + report.Error
	}
	return report, nil
}

// isInterrupted reports whether the end of the context may be the cause of the report. A result, or a
// failure on purpose, shows that the function has come to its own end.
func (r *Report) isInterrupted() bool { return r.Value == nil && r.Failure == nil && !r.Final }

func (j *job) lateness() string {
	return fmt.Sprintf("it has not ended within its time-out of %s, and may still have an effect", j.step.Timeout)
}

// run makes an attempt that has a place. It needs a goroutine of its own, which Drain waits for.
func (s *Server) run(j *job) {
	report, stack := Report{Error: "it has ended its goroutine"}, []byte(nil)
	stuck := time.AfterFunc(j.step.Timeout+stuckAfter, func() { s.giveUp(j) })
	defer func() {
		stuck.Stop()
		cause := context.Cause(j.ctx)
		s.release(j) // first, so that the request which follows the report finds a place
		switch {
		case cause == nil || !report.isInterrupted() || stack != nil:
			s.logFailure(j, &report, stack)
			s.end(j, &report)
		case errors.Is(cause, errStopped):
			s.end(j, &Report{Error: errStopped.Error(), Final: true, Stopped: true})
		default: // This is no failure of the step, and must not use up an attempt.
			s.end(j, nil)
		}
	}()
	report, stack = j.call(j.ctx)
}

// drop takes back an attempt whose function has not begun.
func (s *Server) drop(j *job) {
	s.release(j)
	s.end(j, nil)
}

// release frees the place of an attempt whose function does not run any more.
func (s *Server) release(j *job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.calling, j)
	if j.isStuck {
		j.step.stuck--
	}
	j.cancel(nil)
	<-j.step.places
	close(j.returned)
}

// giveUp reports an attempt whose function still runs long after its deadline.
func (s *Server) giveUp(j *job) {
	s.mu.Lock()
	if !s.calling[j] {
		s.mu.Unlock()
		return
	}
	j.isStuck = true
	j.step.stuck++
	stuck := j.step.stuck
	s.mu.Unlock()
	s.Logger().Error("a step still runs long after its time-out, and keeps its place: pass its context to all that it waits for",
		"step", j.step.Name, "key", j.key, "stuck", stuck, "concurrent", j.step.Concurrent)
	s.end(j, &Report{Error: j.lateness()})
}

// end gives the listeners the first report of an attempt, which may be nil.
func (s *Server) end(j *job, report *Report) {
	var text []byte
	if report != nil {
		report.Took = time.Since(j.began).Milliseconds()
		text = report.encode()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running[j.id] != j {
		return
	}
	delete(s.running, j.id)
	j.report = text
	if text != nil {
		s.ended.put(j.id, text)
	}
	close(j.ended)
}

// A failureKind is what counts as a repeat in the log. So frequent errors hide the stack of no panic,
// and there are no more kinds than lines of code.
type failureKind struct {
	isBusy bool
	place  string
}

// logFailure leaves out a failure on purpose, which is an answer that the workflow may expect.
func (s *Server) logFailure(j *job, report *Report, stack []byte) {
	if report.Error == "" || report.Failure != nil {
		return
	}
	s.mu.Lock()
	kind := failureKind{report.Busy != "", report.Place}
	isDue := time.Since(j.step.loggedAt[kind]) >= logEvery
	if isDue {
		j.step.loggedAt[kind] = time.Now()
	}
	s.mu.Unlock()
	if !isDue {
		return
	}
	log := s.Logger().With("step", j.step.Name, "key", j.key, "attempt", j.number, "error", report.Error)
	switch {
	case report.Busy != "":
		log.Warn("a step has to wait; repeats are hidden for up to a minute")
	case stack != nil:
		log.Error("an attempt of a step has panicked; repeats are hidden for up to a minute", "stack", string(stack))
	default:
		log.Error("an attempt of a step has failed; repeats are hidden for up to a minute")
	}
}
