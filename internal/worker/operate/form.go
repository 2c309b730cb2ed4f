package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

const (
	// formSearch is how long the audit is searched for a form.
	formSearch = 12 * time.Second

	// clockMargin is how far the clock of the worker that has shown a form may be ahead of the owner's.
	clockMargin = 10 * time.Minute
)

// formChange is a change in a partition that a form may have asked for before.
type formChange struct {
	c         *Control
	partition int32
	form      control.Form
}

// commit is that of Control, unless the audit has the form.
func (f formChange) commit(ctx context.Context, entry *control.AuditEntry, r *Request) (control.Committed, error) {
	if entry == nil || f.form.Key == "" {
		return f.c.commit(ctx, entry, r)
	}
	entry.Form = f.form.Key
	return f.commitUnlessFound(ctx, f.find, entry, r)
}

// commitUnlessFound owns the partition from before the search until the change. A former owner may commit until it is fenced, which it is only
// once the partition runs here, so an earlier search could miss its change.
func (f formChange) commitUnlessFound(
	ctx context.Context, find func(context.Context) (*control.AuditEntry, error), entry *control.AuditEntry, r *Request,
) (done control.Committed, err error) {
	c, partition := f.c, f.partition
	var epoch any
	asked := c.ask(ctx, func() { _, epoch, err = c.loop.Owned(partition) })
	if err := errors.Join(asked, err); err != nil {
		return done, err
	}
	made, err := find(ctx)
	if err != nil {
		return done, fmt.Errorf("%w, because the audit does not tell whether this form was sent before: %w", control.ErrNotWritten, err)
	}
	if made != nil {
		return control.Committed{Time: made.Time, Done: "this form has made its change before, and counts once"}, nil
	}
	apply := r.apply
	r.apply = func() (string, error) {
		if _, now, err := c.loop.Owned(partition); err == nil && now != epoch {
			return "", control.ErrNotOwned
		}
		return apply()
	}
	return c.commit(ctx, entry, r)
}

// find returns the change that the form has made, or nil. It waits for open transactions, because they hide the changes behind them.
func (f formChange) find(ctx context.Context) (*control.AuditEntry, error) {
	c, form := f.c, f.form
	ctx, cancel := context.WithTimeout(ctx, formSearch)
	defer cancel()
	search := cluster.Search{Topic: topics.AuditName(c.app.ID), From: form.Shown.Add(-clockMargin), Oldest: true, Limit: 1}
	search.Selects = func(r *kgo.Record) bool {
		e, ours := parseAudit(r)
		return ours && e.Form == form.Key
	}
	var found cluster.Page
	err := c.app.Cluster().AwaitStable(ctx, search.Topic, 0)
	if err == nil {
		found, err = c.app.Cluster().Search(ctx, search)
	}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition): // Nobody has changed anything yet.
		return nil, nil
	case err != nil || len(found.Records) == 0:
		return nil, err
	}
	made, _ := parseAudit(found.Records[0])
	return &made, nil
}
