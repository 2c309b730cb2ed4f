package workflow

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The states of a step.
const (
	StepDone      = "done"      // it has its result, or needs none
	StepWaiting   = "waiting"   // the status names it among those that the run waits for
	StepOpen      = "open"      // it has no result, and the status does not name it
	StepLeft      = "left"      // a time-out whose block was left in time, or a step that was taken back
	StepDropped   = "dropped"   // its result has come, and the journal had no room for it
	StepFailed    = "failed"    // its result is a Failure; in format 1 such a step is done
	StepAbandoned = "abandoned" // the run has ended without its result
)

// Span is a step with its times.
type Span struct {
	Number int       `json:"number"` // from 1
	Name   string    `json:"name"`
	State  string    `json:"state"`
	Began  time.Time `json:"began"`
	Ended  time.Time `json:"ended,omitzero"` // of a step that is done, failed or dropped
	Due    time.Time `json:"due,omitzero"`
	Result *Message  `json:"result,omitempty"`
	Undo   bool      `json:"undo,omitempty"` // it began while the code handled an exception
	// Attempts counts the attempts of a step function that have ended. TookMs is of the last one, and Error of the last one that failed.
	Attempts int    `json:"attempts,omitempty"`
	TookMs   int64  `json:"lastAttemptMs,omitempty"`
	Error    string `json:"lastError,omitempty"`
	Place    string `json:"raisedAt,omitempty"` // the file and line of the last exception
	// HasTimer says that Due is that of a delayed message which AddTimer was given.
	HasTimer bool `json:"-"`
}

// Outcome is the result for people to read. It is empty for a step that has none.
func (s *Span) Outcome() string {
	if s.State == StepDropped {
		return "the journal had no room for the result"
	}
	var f failure
	if s.State == StepFailed && json.Unmarshal(s.Result.Value, &f) == nil {
		return f.Reason
	}
	return s.Result.Text()
}

// Took is the time of the last attempt of a step function, and for other steps the time until the result. It is 0 if there is neither.
func (s *Span) Took() time.Duration {
	if s.Attempts > 0 {
		return time.Duration(s.TookMs) * time.Millisecond
	}
	return max(s.Ended.Sub(s.Began), 0)
}

// Remark is the error of the last attempt that failed, unless the outcome has it.
func (s *Span) Remark() string {
	if s.Error == "" || s.State == StepFailed {
		return ""
	}
	return "last error: " + s.Error
}

// AddTimer reads a delayed message of the address, after its states. The journal counts a duration from the time of the run's messages, and
// the worker from its clock, so only the delayed message knows when a timer ends that began after a delay.
func (r *Run) AddTimer(typename string, value []byte, due time.Time) {
	var wake struct {
		Step string `json:"step"`
	}
	if r.Journal == nil || typename != WakeType || json.Unmarshal(value, &wake) != nil {
		return
	}
	run, step, _ := strings.Cut(wake.Step, ".")
	step, _, _ = strings.Cut(step, ".") // The epoch and the round may follow.
	if index, err := strconv.Atoi(step); err == nil && run == r.Journal.Run {
		if r.timers == nil {
			r.timers = map[int]time.Time{}
		}
		r.timers[index] = due.UTC()
	}
}

// Called returns the address to which a call has gone, and "" for any other step. The name of a call is "call ADDRESS CLASS", and " #2" may follow.
func (s *Span) Called() string {
	words := strings.Split(s.Name, " ")
	if strings.HasPrefix(words[len(words)-1], "#") {
		words = words[:len(words)-1]
	}
	if len(words) < 3 || words[0] != callStep {
		return ""
	}
	return strings.Join(words[1:len(words)-1], " ")
}

// Pending reports whether a result may still come.
func (s *Span) Pending() bool { return s.State == StepWaiting || s.State == StepOpen }

// Time converts a time of a journal. 0 is the zero time.
func Time(millis int64) time.Time {
	if millis == 0 {
		return time.Time{}
	}
	return time.UnixMilli(millis).UTC()
}

// Timeline returns the steps of the Current journal in the order in which they began. A step began when the last result before it came.
func (r *Run) Timeline() []Span {
	j := r.Current()
	if j == nil {
		return []Span{}
	}
	turns := j.turns()
	spans := make([]Span, len(j.Steps))
	for i := range j.Steps {
		s := &j.Steps[i]
		span := Span{
			Number: i + 1, Name: s.Name, State: r.stateOf(s), Began: Time(turns[s.Turn]), Due: Time(s.Due), Result: s.Result,
			Undo: s.Undo, Attempts: s.attempts(), TookMs: s.Took,
		}
		span.Error, span.Place = s.lastError()
		if due, found := r.timers[i]; found {
			span.Due, span.HasTimer = due, true
		}
		switch {
		case s.is(cancelStep): // The run has not waited for it.
			span.Began, span.Ended = Time(turns[s.Done]), Time(turns[s.Done])
		case s.Done > 0:
			span.Ended = Time(turns[s.Done])
		case span.State == StepDone:
			span.Ended = span.Began
		}
		spans[i] = span
	}
	return spans
}

func (r *Run) stateOf(s *Step) string {
	switch {
	case s.Full:
		return StepDropped
	case s.hasFailed() && r.Current().Format > 1:
		return StepFailed
	case s.Done > 0 || s.is(sendStep, publishStep):
		return StepDone
	case s.Left:
		return StepLeft
	case r.Journal == nil:
		return StepAbandoned
	case r.Status != nil && slices.Contains(r.Status.Waits, s.Name):
		return StepWaiting
	}
	return StepOpen
}

// lastError returns the error of the last attempt that was repeated, and the place of the last exception.
func (s *Step) lastError() (text, place string) {
	text, place, _ = strings.Cut(s.Error, "\nraised at ")
	if !s.hasFailed() {
		return text, place
	}
	var f struct{ Raised struct{ Place string } }
	_ = json.Unmarshal(s.Result.Value, &f) // A function of another program may mean something else by raised.
	return text, f.Raised.Place
}

// attempts counts the attempts of a step function that have ended.
func (s *Step) attempts() int {
	if s.is(runStep) && s.Done > 0 && !s.hasFailed() {
		return s.Failures + 1
	}
	return s.Failures
}

// turns returns the time of the run after each result. It never goes back, although a reply has the time of its cause, which may be long ago.
func (j *Journal) turns() map[int]int64 {
	turns := map[int]int64{0: j.Began}
	for i := range j.Steps {
		if s := &j.Steps[i]; s.Done > 0 {
			turns[s.Done] = s.At
		}
	}
	now := j.Began
	for _, turn := range slices.Sorted(maps.Keys(turns)) {
		now = max(now, turns[turn])
		turns[turn] = now
	}
	return turns
}

// isMore reports whether an entry of Status.Waits stands for the steps that are not named.
func isMore(wait string) bool { return strings.HasPrefix(wait, "and ") }

// Undoing reports whether the run has got a Cancel, and has not ended yet.
func (r *Run) Undoing() bool {
	return r.Journal != nil && r.Journal.Cancels() > 0
}

// Cancels counts the Cancels that the run has got.
func (j *Journal) Cancels() (n int) {
	for i := range j.Steps {
		if j.Steps[i].is(cancelStep) {
			n++
		}
	}
	return n
}
