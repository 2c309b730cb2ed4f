package takeover

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// retryPause is the one before a question is asked again.
	retryPause = 20 * time.Millisecond
	// longestRetryPause is that after errors which have lasted, and after every error of a cluster that is not the application's.
	longestRetryPause = time.Second
)

// errFinal marks an error that asking again at once does not mend. The worker decides what stops for it.
var errFinal = errors.New("refused")

// retry tries step until it works or the work is cancelled; Kafka being away is no reason to give up.
func (f *startFinder) retry(what string, step func() (done bool, err error)) error {
	defer f.refusals.note(what, nil)
	said, began := false, time.Now()
	for {
		done, err := step()
		switch {
		case done && err == nil, errors.Is(err, errFinal):
			return err
		case f.ctx.Err() != nil:
			return f.ctx.Err()
		}
		f.refusals.note(what, err)
		wait := retryPause
		if err != nil { // a right may be missing for hours, and brokers log each refusal
			wait = min(max(time.Since(began)/16, retryPause), longestRetryPause)
		}
		switch {
		case err != nil && f.stalled != nil: // only this ingress waits
			f.stalled(err)
			wait = longestRetryPause
		case err != nil && !said:
			f.Log.Warn("take-over waits", "for", what, "partitions", f.partitions, "error", err)
			said = true
		case err == nil && !said && time.Since(began) > 2*f.TransactionTimeout: // the brokers end a dead worker's transaction before
			f.Log.Warn("take-over waits longer than a transaction may last: check the logs of the brokers", "for", what, "partitions", f.partitions)
			said = true
		}
		if !backoff.Sleep(f.ctx, wait) {
			return f.ctx.Err()
		}
	}
}

// refusals has the last error of each question that is being asked again. Several questions are asked at once.
type refusals struct {
	mu   sync.Mutex
	last map[string]error
}

func (r *refusals) note(what string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		delete(r.last, what)
	case r.last == nil:
		r.last = map[string]error{what: err}
	default:
		r.last[what] = err
	}
}

// Waits returns the error of a question that is being asked again, or nil. Any goroutine may call it.
func (f *startFinder) Waits() error {
	r := &f.refusals
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.last) == 0 {
		return nil
	}
	what := slices.Min(slices.Collect(maps.Keys(r.last)))
	return fmt.Errorf("partitions %v wait for %s: %w", f.partitions, what, r.last[what])
}
