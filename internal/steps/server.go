package steps

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// placeWait is how long a request waits for a place. The worker must not give the request up
	// before the time-out of the step.
	placeWait = margin / 2
	// stuckPause is the pause of a request that finds goroutines stuck in all places.
	stuckPause = 5 * time.Second
	// cancelWait is how long Drain waits for the functions that it has cancelled.
	cancelWait = time.Second
)

// A Server runs attempts. An attempt outlives its connection, so that a worker which repeats its
// request joins the attempt, or gets its report. After the last Add, any goroutine may use a Server.
type Server struct {
	Logger func() *slog.Logger

	steps map[string]*servedStep // by name

	mu      sync.Mutex
	running map[digest]*job // the attempts without a report
	calling map[*job]bool   // those whose functions have not returned, with or without a report
	ended   reports
}

// A digest identifies the request of an attempt.
type digest = [sha256.Size]byte

// A servedStep is a step with its places. Nothing can stop a goroutine, so a function that ignores its
// deadline keeps its place until it returns.
type servedStep struct {
	*Step
	places chan struct{} // has an element for each place that is taken

	// The Server's mutex guards these.
	stuck    int
	loggedAt map[failureKind]time.Time
}

// Add lets the Server run a step. Several workflows may add the same step.
func (s *Server) Add(step *Step) error {
	if other := s.steps[step.Name]; other != nil {
		if other.Step != step {
			return fmt.Errorf("two steps have the name %s", step.Name)
		}
		return nil
	}
	if s.steps == nil {
		s.steps, s.running, s.calling = map[string]*servedStep{}, map[digest]*job{}, map[*job]bool{}
	}
	s.steps[step.Name] = &servedStep{Step: step, places: make(chan struct{}, step.Concurrent), loggedAt: map[failureKind]time.Time{}}
	return nil
}

// Steps returns the steps in the order of their names. A nil Server has none.
func (s *Server) Steps() (steps []*Step) {
	if s == nil {
		return nil
	}
	for _, step := range s.steps {
		steps = append(steps, step.Step)
	}
	slices.SortFunc(steps, func(a, b *Step) int { return strings.Compare(a.Name, b.Name) })
	return steps
}

// DrainTime is how long a worker that stops waits for the attempts of these steps by default.
func (s *Server) DrainTime() (longest time.Duration) {
	for _, step := range s.Steps() {
		longest = max(longest, step.drainTime())
	}
	return longest
}

// Drain waits until the functions of all attempts have returned, or ctx has ended. It then cancels the
// remaining ones, and gives them a second to return. Their errors are not reported, so the worker
// repeats their requests, as after a crash. Call Drain once no more requests come, and before closing
// what the steps use. It does nothing for a nil Server.
func (s *Server) Drain(ctx context.Context) {
	if s == nil {
		return
	}
	s.mu.Lock()
	jobs := slices.Collect(maps.Keys(s.calling))
	s.mu.Unlock()
	if haveReturned(ctx, jobs) {
		return
	}
	for _, j := range jobs {
		j.cancel(errShutdown)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelWait)
	defer cancel()
	if !haveReturned(ctx, jobs) {
		s.Logger().Warn("a step does not return although its context is done: it is abandoned")
	}
}

// Close is Drain without the wait before it cancels.
func (s *Server) Close() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	s.Drain(ctx)
}

func haveReturned(ctx context.Context, jobs []*job) bool {
	for _, j := range jobs {
		select {
		case <-j.returned:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// Run makes the attempt of a request on the caller's goroutine, for the test kit. It keeps and logs nothing.
func (s *Server) Run(ctx context.Context, body []byte) (Report, error) {
	j, err := s.newJob(body)
	if err != nil {
		return Report{}, err
	}
	report, _ := j.call(ctx)
	return report, nil
}

// newJob reads a request. An error says that this version of the program cannot run the attempt.
// Another replica, or the canary, may have the version that has asked for it.
func (s *Server) newJob(body []byte) (*job, error) {
	var r Request
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("this is no request for a step: %w", err)
	}
	step := s.steps[r.Step]
	if step == nil {
		return nil, fmt.Errorf("there is no step %.100q here", r.Step)
	}
	function, err := step.bind(&r)
	if err != nil {
		return nil, fmt.Errorf("the step %s cannot read its arguments here: %w", step.Name, err)
	}
	return &job{step: step, key: r.Key, tag: r.Tag, number: r.Attempt, function: function}, nil
}

// bind recovers, because decoding runs code of the program, perhaps on a goroutine of the worker.
func (s *servedStep) bind(r *Request) (function func(context.Context) Report, err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v", value)
		}
	}()
	return s.Bind(r)
}

// attach returns the attempt that a request waits for, and whether it is new. The caller must start a
// new attempt, and must detach from each one. If the answer is known at once, the job has already ended.
func (s *Server) attach(ctx context.Context, body []byte) (j *job, isNew bool, err error) {
	id := sha256.Sum256(body)
	for {
		j, err = s.find(ctx, id)
		if j != nil || err != nil {
			return j, false, err
		}
		if j, err = s.newJob(body); err != nil {
			return nil, false, err
		}
		if refusal := s.takePlace(ctx, j.step); refusal != nil {
			return endedJob(refusal.encode()), false, nil
		}
		if s.admit(ctx, id, j) {
			return j, true, nil
		}
		<-j.step.places
	}
}

// find joins the attempt that is under way or has just ended, if there is one. It first waits for the
// end of an attempt that was cancelled for lack of listeners, so that the two never overlap.
func (s *Server) find(ctx context.Context, id digest) (*job, error) {
	for ctx.Err() == nil {
		s.mu.Lock()
		j, report := s.running[id], s.ended.get(id)
		joins := j != nil && !j.isAbandoned
		if joins {
			j.listeners++
		}
		s.mu.Unlock()
		switch {
		case report != nil:
			return endedJob(report), nil
		case joins || j == nil:
			return j, nil
		}
		select {
		case <-j.ended:
		case <-ctx.Done():
		}
	}
	return nil, context.Cause(ctx)
}

// takePlace waits a little for a place, and returns a report if there is none.
func (s *Server) takePlace(ctx context.Context, step *servedStep) *Report {
	select {
	case step.places <- struct{}{}:
		return nil
	default:
	}
	s.mu.Lock()
	isStuck := step.stuck >= step.Concurrent
	s.mu.Unlock()
	if isStuck {
		const text = "Busy: goroutines of the step %s are stuck in all of its places (concurrent=%d): restart this process"
		refusal := Busy(fmt.Sprintf(text, step.Name, step.Concurrent), stuckPause)
		refusal.Stuck = true
		return &refusal
	}
	ctx, cancel := context.WithTimeout(ctx, placeWait)
	defer cancel()
	select {
	case step.places <- struct{}{}:
		return nil
	case <-ctx.Done():
		const text = "Busy: concurrent=%d is reached in this process, where goroutines count also after their time-out"
		return new(Busy(fmt.Sprintf(text, step.Concurrent), time.Second))
	}
}

// admit registers an attempt that has a place. It reports false if an equal request was faster, or if
// the worker has gone: that worker believes that the attempt has not started.
func (s *Server) admit(ctx context.Context, id digest, j *job) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running[id] != nil || s.ended.get(id) != nil || ctx.Err() != nil {
		return false
	}
	j.id, j.listeners, j.began = id, 1, time.Now()
	j.ended, j.returned = make(chan struct{}), make(chan struct{})
	j.ctx, j.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	s.running[id], s.calling[j] = j, true
	return true
}

// detach notes that a request no longer waits for the report.
func (s *Server) detach(j *job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running[j.id] != j {
		return
	}
	// After a Stop, the next request needs the report: the workflow compensates when it has that.
	j.listeners--
	if j.listeners == 0 && j.step.Cancellable && j.ctx.Err() == nil {
		j.isAbandoned = true
		j.cancel(errAbandoned)
	}
}

// stop cancels the attempt that a Stop names. Its listeners stay for the report.
func (s *Server) stop(body []byte) error {
	var stop Stop
	if err := json.Unmarshal(body, &stop); err != nil {
		return fmt.Errorf("this is no request for a step: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range s.running {
		if j.key == stop.Key && j.tag == stop.Tag && j.step.Cancellable && !j.isAbandoned {
			j.cancel(errStopped)
			return nil
		}
	}
	return errors.New("this process runs no such cancellable attempt")
}
