package controltest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// GiveUp adds a dead letter, or replaces the one in its place.
func (a *Application) GiveUp(l control.DeadLetter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.letters[l.LetterPosition] = l
}

// DeadLetters implements control.Worker.
func (w *Worker) DeadLetters(ctx context.Context, q control.LetterQuery) (page control.LetterPage, err error) {
	if err := w.enter(ctx); err != nil {
		return page, err
	}
	defer w.leave()
	for at, l := range w.application.letters {
		if selects(&q, &l) && w.owns(control.LetterAddress(at.Partition)) {
			page.Letters = append(page.Letters, l)
		}
	}
	slices.SortFunc(page.Letters, func(a, b control.DeadLetter) int { return compare(&q, a.LetterPosition, b.LetterPosition) })
	if len(page.Letters) > q.Limit {
		page.Letters = page.Letters[:q.Limit]
		page.Next = &page.Letters[q.Limit-1].LetterPosition
	}
	return page, nil
}

func compare(q *control.LetterQuery, a, b control.LetterPosition) int {
	if q.Oldest {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	}
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(b.Offset, a.Offset))
}

func selects(q *control.LetterQuery, l *control.DeadLetter) bool {
	return (q.Function == protocol.TypeName{} || q.Function.String() == l.Function) && strings.HasPrefix(l.Key, q.Prefix) &&
		(q.Reason == "" || q.Reason == l.Reason) && (q.From.IsZero() || !l.Time.Before(q.From)) && (q.To.IsZero() || l.Time.Before(q.To)) &&
		(q.After == nil || compare(q, l.LetterPosition, *q.After) > 0)
}

// ReplayLetter implements control.Worker. A letter without a function cannot be replayed.
func (w *Worker) ReplayLetter(ctx context.Context, at control.LetterPosition, by control.Change) (control.Committed, error) {
	by.Action = control.ActionReplayLetter
	return w.changeLetter(ctx, at, by)
}

// DropLetter implements control.Worker.
func (w *Worker) DropLetter(ctx context.Context, at control.LetterPosition, by control.Change) (control.Committed, error) {
	by.Action = control.ActionDropLetter
	return w.changeLetter(ctx, at, by)
}

func (w *Worker) changeLetter(ctx context.Context, at control.LetterPosition, by control.Change) (done control.Committed, err error) {
	letters := control.LetterAddress(at.Partition)
	if err := w.enterAt(ctx, letters); err != nil {
		return done, err
	}
	defer w.leave()
	a := w.application
	l, exists := a.letters[at]
	if !exists {
		return done, fmt.Errorf("%w: dead letter %s", control.ErrNotFound, at)
	}
	switch {
	case l.Treated != nil:
		return done, fmt.Errorf("%w: dead letter %s was replayed or dropped", control.ErrConflict, at)
	case by.Action == control.ActionReplayLetter && l.Function == "":
		return done, fmt.Errorf("%w: dead letter %s is of no function", control.ErrInvalid, at)
	}
	done = control.Committed{Partition: a.partition(letters), Time: time.Now().UTC(), Done: string(by.Action)}
	if by.DryRun {
		return done, nil
	}
	l.Treated = &control.Treated{Action: by.Action, Time: done.Time, By: by.Caller}
	a.letters[at] = l
	a.changes = append(a.changes, Made{letters, by, now()})
	done.Transaction = fmt.Sprintf("test-%d", len(a.changes))
	return done, nil
}
