package controltest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// Ask adds an open HTTP request, or replaces the one with its id. Its partition says which worker has it.
func (a *Application) Ask(r control.OpenRequest) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r.Since = r.Since.Truncate(time.Millisecond)
	r.Key, r.Status = cmp.Or(r.Key, r.ID), cmp.Or(r.Status, control.RequestWaiting)
	a.requests = append(slices.DeleteFunc(a.requests, func(other control.OpenRequest) bool { return other.ID == r.ID }), r)
}

// HTTPEgresses implements control.Worker.
func (w *Worker) HTTPEgresses(ctx context.Context) ([]control.HTTPEgress, error) {
	if err := w.enter(ctx); err != nil {
		return nil, err
	}
	defer w.leave()
	return slices.Clone(w.Services), nil
}

// OpenRequests implements control.Worker.
func (w *Worker) OpenRequests(ctx context.Context, q control.RequestQuery) (page control.RequestPage, err error) {
	if err := w.enter(ctx); err != nil {
		return page, err
	}
	defer w.leave()
	for _, r := range w.application.requests {
		if slices.Contains(w.partitions, r.Partition) && asksFor(&q, &r) {
			r.Request = nil
			page.Requests = append(page.Requests, r)
		}
	}
	slices.SortFunc(page.Requests, func(a, b control.OpenRequest) int { return control.CompareRequests(a.Place(), b.Place()) })
	if len(page.Requests) > q.Limit {
		page.Requests = page.Requests[:q.Limit]
		end := page.Requests[q.Limit-1].Place()
		page.Next = &end
	}
	return page, nil
}

func asksFor(q *control.RequestQuery, r *control.OpenRequest) bool {
	return (q.Egress == "" || q.Egress == r.Egress) && (q.Address == "" || q.Address == r.Address) && (q.ID == "" || q.ID == r.ID || q.ID == r.Key) &&
		(q.Share == "" || q.Share == r.Share) && (q.After == nil || control.CompareRequests(r.Place(), *q.After) > 0)
}

// find returns the place of a request that the worker has.
func (w *Worker) find(id string) (int, error) {
	at := slices.IndexFunc(w.application.requests, func(r control.OpenRequest) bool { return r.ID == id && slices.Contains(w.partitions, r.Partition) })
	if at < 0 {
		return at, fmt.Errorf("%w: no request %s", control.ErrNotFound, id)
	}
	return at, nil
}

// OpenRequest implements control.Worker.
func (w *Worker) OpenRequest(ctx context.Context, id string) (r control.OpenRequest, err error) {
	if err := w.enter(ctx); err != nil {
		return r, err
	}
	defer w.leave()
	at, err := w.find(id)
	if err != nil {
		return r, err
	}
	r = w.application.requests[at]
	if r.Request != nil {
		sent := *r.Request
		r.Request = &sent
	}
	return r, nil
}

// RetryRequest implements control.Worker. One that is being sent cannot be retried.
func (w *Worker) RetryRequest(ctx context.Context, id string, by control.Change) (control.Committed, error) {
	by.Action = control.ActionRetryRequest
	return w.changeRequest(ctx, id, by)
}

// EndRequest implements control.Worker.
func (w *Worker) EndRequest(ctx context.Context, id string, by control.Change) (control.Committed, error) {
	by.Action = control.ActionEndRequest
	return w.changeRequest(ctx, id, by)
}

func (w *Worker) changeRequest(ctx context.Context, id string, by control.Change) (done control.Committed, err error) {
	if err := w.enter(ctx); err != nil {
		return done, err
	}
	defer w.leave()
	a := w.application
	at, err := w.find(id)
	if err != nil {
		return done, err
	}
	r := &a.requests[at]
	if by.Action == control.ActionRetryRequest && r.Status == control.RequestCalling {
		return done, fmt.Errorf("%w: an attempt is under way", control.ErrConflict)
	}
	done = control.Committed{Partition: r.Partition, Time: time.Now().UTC(), Done: string(by.Action) + " " + id}
	if by.DryRun {
		return done, nil
	}
	a.changes = append(a.changes, Made{Change: by, At: now()})
	done.Transaction = fmt.Sprintf("test-%d", len(a.changes))
	if by.Action == control.ActionEndRequest {
		a.requests = slices.Delete(a.requests, at, at+1)
	} else {
		r.Status = control.RequestCalling
	}
	return done, nil
}
