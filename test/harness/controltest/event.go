package controltest

import (
	"context"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Events implements control.Worker. They are those of Log.
func (w *Worker) Events(ctx context.Context, q control.EventQuery) (control.EventPage, error) {
	if w.Err != nil {
		return control.EventPage{}, w.Err
	}
	page, err := w.Log.Read(ctx, q)
	for i := range page.Events {
		page.Events[i].Worker = w.name
	}
	return page, err
}

// Leave ends the worker: the others do not see it any more.
func (w *Worker) Leave() {
	w.Log.Add(control.Event{Type: control.EventLeft})
	w.Log.End()
	w.application.mu.Lock()
	defer w.application.mu.Unlock()
	w.application.workers = slices.DeleteFunc(w.application.workers, func(other *Worker) bool { return other == w })
}

// Audit implements control.Worker.
func (w *Worker) Audit(ctx context.Context, q control.AuditQuery) (page control.AuditPage, err error) {
	if err := w.enter(ctx); err != nil {
		return page, err
	}
	defer w.leave()
	for i, made := range slices.Backward(w.application.changes) {
		e := control.AuditEntry{
			Time: made.At, Caller: made.Change.Caller, From: made.Change.From, Worker: w.name, Action: string(made.Change.Action),
			Address: made.Address.String(), State: made.Change.State, Type: made.Change.Type, Bytes: len(made.Change.Value), Token: made.Change.Token,
			Form: made.Change.Form.Key,
		}
		if q.After != nil && int64(i) >= *q.After || !selectsChange(&q, made) {
			continue
		}
		if len(page.Changes) == q.Limit {
			next := int64(i + 1)
			page.Next = &next
			break
		}
		page.Changes = append(page.Changes, e)
	}
	return page, nil
}

func selectsChange(q *control.AuditQuery, made Made) bool {
	return (q.Caller == "" || q.Caller == made.Change.Caller) && (q.Function == protocol.TypeName{} || q.Function == made.Address.Type) &&
		(q.From.IsZero() || !made.At.Before(q.From)) && (q.To.IsZero() || made.At.Before(q.To))
}

// now is the time of a change, as Kafka keeps it.
func now() time.Time { return time.Now().UTC().Truncate(time.Millisecond) }
