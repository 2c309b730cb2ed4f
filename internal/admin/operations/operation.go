package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// parallel is how many changes of an operation are made at once. A worker takes 16 from all others.
	parallel = 8

	// ahead is how many things are found before they are changed.
	ahead = 1000

	// MaxFailures is how many failures of an operation are listed; the others are counted.
	MaxFailures = 2000

	// patience is how long a change is tried that nobody can make now: partitions move from one worker to another.
	patience = 10 * time.Second

	// pause is the time between two such attempts.
	pause = time.Second
)

// Work is what an operation does.
type Work interface {
	// Next returns the next changes, and whether there are more. There may be none in between. An error ends the operation.
	Next(ctx context.Context) (changes []Change, more bool, err error)
}

// Change is one change of an operation.
type Change interface {
	// Lane names changes that keep their order: one of them is made after the other. One without a lane is made beside all others.
	Lane() string
	// Make makes the change. Its error is one of those below, or the reason of a failure.
	Make(ctx context.Context) error
}

// Errors that Make wraps.
var (
	// ErrSettled means that there is no need of the change any more.
	ErrSettled = errors.New("no need of it any more")
	// ErrNotNow means that nothing was changed, and that it may be possible in a moment.
	ErrNotNow = errors.New("not possible now")
	// ErrStop means that the operation must not go on.
	ErrStop = errors.New("the operation has been stopped")
)

var errCancelled = errors.New("cancelled")

// Failure is a change that could not be made.
type Failure struct {
	Change Change
	Err    error
}

// Operation is one operation. Any goroutine may use it.
type Operation struct {
	ID   string
	Work Work

	logger  *slog.Logger
	going   context.Context // ends when no more change is to be begun
	stop    context.CancelCauseFunc
	places  chan struct{} // for changes that are being made
	room    chan struct{} // for those that were found
	changes sync.WaitGroup

	mu       sync.Mutex
	progress Progress
	failures []Failure
	lanes    map[string][]Change // what waits behind a change of the same lane
}

func newOperation(ctx context.Context, logger *slog.Logger, id string, w Work) *Operation {
	o := &Operation{ID: id, Work: w, logger: logger, places: make(chan struct{}, parallel), room: make(chan struct{}, ahead), lanes: map[string][]Change{}}
	o.going, o.stop = context.WithCancelCause(ctx)
	o.progress = Progress{State: Running, Began: time.Now()}
	return o
}

// Progress says how far the operation is.
func (o *Operation) Progress() Progress {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.progress
}

// Failures returns up to limit failures from the one with this number on.
func (o *Operation) Failures(from, limit int) []Failure {
	o.mu.Lock()
	defer o.mu.Unlock()
	from = min(from, len(o.failures))
	return o.failures[from:min(from+limit, len(o.failures))] // they are only ever added to
}

// Cancel lets no other change begin. Those that are being made are made to their end, since nobody would know of them otherwise.
func (o *Operation) Cancel() { o.stop(errCancelled) }

// run makes the changes. They may take until ctx ends.
func (o *Operation) run(ctx context.Context) {
	err := o.findAll(ctx)
	o.changes.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.progress
	p.Ended = time.Now()
	stopped := context.Cause(o.going)
	switch {
	case err == nil && p.Found == p.Done+p.Settled+p.Failed:
		p.State = Done
	case errors.Is(stopped, errCancelled):
		p.State = Cancelled
	case stopped != nil:
		p.State, p.Err = Failed, stopped
	default:
		p.State, p.Err = Failed, err
	}
	o.stop(nil)
}

// findAll finds what to change, page by page. It waits while as many as ahead are found and not changed.
func (o *Operation) findAll(ctx context.Context) error {
	for {
		var found []Change
		more := false
		err := o.guarded(func() (err error) {
			found, more, err = o.Work.Next(o.going)
			return err
		})
		err = cmp.Or(o.going.Err(), err)
		if err != nil { // a search that was broken off may look complete
			return err
		}
		o.mu.Lock()
		o.progress.Found += len(found)
		o.mu.Unlock()
		for _, c := range found {
			select {
			case o.room <- struct{}{}:
				o.add(ctx, c)
			case <-o.going.Done():
				return o.going.Err()
			}
		}
		if !more {
			return nil
		}
	}
}

// add lets a change be made, behind those of its lane.
func (o *Operation) add(ctx context.Context, c Change) {
	lane := c.Lane()
	if lane != "" {
		o.mu.Lock()
		waiting, busy := o.lanes[lane]
		if busy {
			waiting = append(waiting, c)
		}
		o.lanes[lane] = waiting
		o.mu.Unlock()
		if busy {
			return
		}
	}
	o.changes.Go(func() {
		for c != nil {
			o.make(ctx, c)
			<-o.room
			c = o.behind(lane)
		}
	})
}

// behind is the next change of a lane, nil if there is none.
func (o *Operation) behind(lane string) Change {
	o.mu.Lock()
	defer o.mu.Unlock()
	waiting := o.lanes[lane]
	if len(waiting) == 0 {
		delete(o.lanes, lane)
		return nil
	}
	o.lanes[lane] = waiting[1:]
	return waiting[0]
}

// make makes a change, unless the operation ends before.
func (o *Operation) make(ctx context.Context, c Change) {
	for began := time.Now(); ; {
		o.places <- struct{}{}
		if o.going.Err() != nil {
			<-o.places
			return
		}
		err := o.guarded(func() error { return c.Make(ctx) })
		<-o.places
		if !errors.Is(err, ErrNotNow) || time.Since(began) >= patience {
			o.note(c, err)
			return
		}
		backoff.Sleep(o.going, pause)
	}
}

// guarded runs a part of the work. A fault in it ends the operation, and not the worker.
func (o *Operation) guarded(f func() error) (err error) {
	defer func() {
		if fault := recover(); fault != nil {
			o.logger.Error("an operation has failed", "operation", o.ID, "error", fault, "stack", string(debug.Stack()))
			err = fmt.Errorf("%w by a fault of this program, which is in the worker's log", ErrStop)
		}
	}()
	return f()
}

// note takes what has become of a change.
func (o *Operation) note(c Change, err error) {
	if errors.Is(err, ErrStop) {
		o.stop(err)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case err == nil:
		o.progress.Done++
	case errors.Is(err, ErrSettled):
		o.progress.Settled++
	default:
		o.progress.Failed++
		if len(o.failures) < MaxFailures {
			o.failures = append(o.failures, Failure{c, err})
		}
	}
}
