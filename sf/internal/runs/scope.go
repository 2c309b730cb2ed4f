package runs

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"time"
)

// A Scope is a workflow.Context, which has the comments on its methods.
type Scope struct {
	run        *run
	timeouts   []*Op
	isShielded bool
	undoes     bool // It belongs to a function of Undo.
	isInTime   bool // It is that of a step of takeInTime.
}

// ID is the id of the run.
func (s *Scope) ID() string { return s.run.self.ID }

// Now is the latest time of the results that the code has got.
func (s *Scope) Now() time.Time {
	if s.run.enter() != nil {
		return time.Time{}
	}
	return time.UnixMilli(s.run.now).UTC()
}

// Rand gives the same numbers in each replay.
func (s *Scope) Rand() *rand.Rand {
	r := s.run
	if r.enter() != nil {
		return rand.New(rand.NewPCG(0, 0))
	}
	if r.random == nil {
		r.random = rand.New(rand.NewChaCha8(sha256.Sum256([]byte(r.j.Run))))
	}
	return r.random
}

// Logger drops its lines during a replay.
func (s *Scope) Logger() *slog.Logger {
	r := s.run
	return slog.New(mutable{r.logger.Handler(), &r.isHeard}).With("function", string(r.self.Type), "id", r.self.ID)
}

// A mutable decides for each line, because the code may keep its logger beyond the replay.
type mutable struct {
	slog.Handler
	isHeard *atomic.Bool
}

func (m mutable) Enabled(ctx context.Context, level slog.Level) bool {
	return m.isHeard.Load() && m.Handler.Enabled(ctx, level)
}

func (m mutable) WithAttrs(attrs []slog.Attr) slog.Handler {
	return mutable{m.Handler.WithAttrs(attrs), m.isHeard}
}

func (m mutable) WithGroup(name string) slog.Handler {
	return mutable{m.Handler.WithGroup(name), m.isHeard}
}

// Show puts a value into the status of the run.
func (s *Scope) Show(value any) {
	if s.run.enter() == nil {
		s.run.shown = value
	}
}

// Err says why no step begins in the Scope, or is nil.
func (s *Scope) Err() error {
	if err := s.run.enter(); err != nil {
		return err
	}
	return cmp.Or(s.over(), s.past())
}

// past returns the error of a limit that lay in the past when it was set. No step begins under it, but
// waits last until its timer has fired. So a signal or a result that was in time counts, however late the code is.
func (s *Scope) past() error {
	if i := slices.IndexFunc(s.timeouts, func(t *Op) bool { return t.isPast && t.err == nil }); i >= 0 {
		return ErrTimeout.causedBy(s.timeouts[i].entry)
	}
	return nil
}

// isPastAt reports whether such a limit, whose timer has not fired yet, lies before a time.
func (s *Scope) isPastAt(millis int64) bool {
	return slices.ContainsFunc(s.timeouts, func(t *Op) bool { return t.isPast && t.err == nil && t.isOpen() && t.Due < millis })
}

func (s *Scope) isOver() bool { return s.over() != nil }

func (s *Scope) over() error {
	switch r := s.run; {
	case s.undoes:
	case r.unstored != nil: // The code must not take the step for a failed one, and do its work in another way.
		return r.unstored
	case r.cancels > 0 && !s.isShielded:
		return ErrCancelled
	}
	for _, t := range s.timeouts {
		if t.err != nil {
			return t.err
		}
		if s.run.hasPassed(t.entry) {
			return ErrTimeout.causedBy(t.entry)
		}
	}
	return nil
}

// wasOverBefore reports whether the Scope was over when a step got its result.
func (s *Scope) wasOverBefore(o *Op) bool {
	if o.scope.isInTime {
		return false
	}
	e := o.entry
	if r := s.run; !s.undoes && (r.unstored != nil || r.cancels > 0 && !s.isShielded && r.cancelledAt < e.Done) {
		return true
	}
	return slices.ContainsFunc(s.timeouts, func(t *Op) bool {
		return t.err != nil || s.run.hasPassed(t.entry) && t.Done < e.Done || t.isPast && t.Due < e.At && e.Done <= t.Turn
	})
}

// WithoutCancel returns a Scope that no Cancel and no outer timeout ends.
func (s *Scope) WithoutCancel() *Scope { return &Scope{run: s.run, isShielded: true, undoes: s.undoes} }

// enterWith is enter for the use of a field, whose owner is nil unless the application has filled it in.
func (s *Scope) enterWith(owner *Workflow) (*run, *Op) {
	r, o := s.run, &Op{scope: s}
	o.err = r.enter()
	if o.err == nil && owner != r.Workflow {
		r.abort(fmt.Errorf("a step, a signal or an output is used that is no field of %s: use the field of the receiver of Run", r.Name))
	}
	return r, o
}

// A restart is the error with which the code asks to begin anew.
type restart struct{ start *packed }

func (*restart) Error() string { return "the workflow has to return this error to restart" }

// Restart returns the error that begins the run anew with a start.
func (s *Scope) Restart(start any) error {
	r := s.run
	if err := r.enter(); err != nil {
		return err
	}
	if r.isFailing {
		r.abort(errors.New("a function of Undo cannot restart the run"))
	}
	for _, o := range r.stillOpen() {
		if o.isChild && !o.scope.isShielded && r.cancels == 0 && r.unstored == nil { // Otherwise the run ends instead.
			r.abort(fmt.Errorf("after Restart, no Cancel would reach the child %s: wait for it with Get, or start it in ctx.WithoutCancel()", o.callee))
		}
	}
	for _, v := range r.Versions {
		if v.Start.Go == reflect.TypeOf(start) {
			r.restartAt = r.lastUse.Load()
			return &restart{r.packOwn("the start", v.Start, reflect.ValueOf(start))}
		}
	}
	r.abort(fmt.Errorf("%s does not start with a %T: give Restart a %s", r.Name, start, r.Versions[r.Version].Start.Go))
	return nil
}
