package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
)

// HTTPEgresses is control.Worker's.
func (c *Control) HTTPEgresses(ctx context.Context) (list []control.HTTPEgress, err error) {
	if err := c.started(); err != nil {
		return nil, err
	}
	for _, s := range c.app.HTTPEgresses {
		one := control.HTTPEgress{Egress: s.Egress.ID.String(), URL: s.Egress.Shown(), OpenRequests: s.Waiting(), Paused: s.Paused()}
		if since, why, busy := s.Down(); !since.IsZero() {
			one.Down = &control.ServiceDown{Since: since, Why: why, Busy: busy}
		}
		troubles, err := s.Troubles(ctx)
		if err != nil {
			return nil, cmp.Or(ctx.Err(), whyNot(err))
		}
		one.Troubles = otherTroubles(troubles)
		if one.Down != nil {
			one.Down.WantsPause = slices.ContainsFunc(troubles, func(t httpout.Trouble) bool { return t.Reason == httpout.ReasonRetryAfter })
		}
		list = append(list, one)
	}
	return list, nil
}

// otherTroubles are those of a service for which control.HTTPEgress has no field of their own.
func otherTroubles(all []httpout.Trouble) (list []control.ServiceTrouble) {
	for _, t := range all {
		if t.Reason == httpout.ReasonPaused || t.Reason == httpout.ReasonDown || t.Reason == httpout.ReasonRetryAfter {
			continue
		}
		list = append(list, control.ServiceTrouble{
			Reason: string(t.Reason), Failed: t.Reason.Failed(),
			Since: t.Since, Requests: t.Requests, Detail: t.Detail, Advice: t.Advice,
		})
	}
	return list
}

// OpenRequests is control.Worker's.
func (c *Control) OpenRequests(ctx context.Context, q control.RequestQuery) (page control.RequestPage, err error) {
	if err := c.started(); err != nil {
		return page, err
	}
	which := httpout.Selection{Sender: q.Address, ID: q.ID, Share: q.Share, Limit: q.Limit + 1}
	if q.After != nil {
		which.After = httpout.Place(*q.After)
	}
	for _, s := range c.app.HTTPEgresses {
		if q.Egress != "" && q.Egress != s.Egress.ID.String() {
			continue
		}
		page.Loading = append(page.Loading, s.Loading.Partitions()...)
		some, err := s.Open(ctx, which)
		if err != nil {
			return page, cmp.Or(ctx.Err(), whyNot(err))
		}
		for i := range some {
			page.Requests = append(page.Requests, openRequest(s, &some[i]))
		}
	}
	slices.SortFunc(page.Requests, func(a, b control.OpenRequest) int { return control.CompareRequests(a.Place(), b.Place()) })
	if len(page.Requests) > q.Limit {
		page.Requests = page.Requests[:q.Limit]
		page.Next = new(page.Requests[q.Limit-1].Place())
	}
	return page, nil
}

func openRequest(s *httpout.Service, o *httpout.Open) control.OpenRequest {
	r := control.OpenRequest{
		ID: o.ID, Key: o.Key, Egress: s.Egress.ID.String(), Address: o.Sender.String(), Partition: o.Partition, Since: o.Since.UTC(), Bytes: o.Bytes,
		Share: o.Share, Status: control.RequestWaiting, Attempts: o.Attempts, LastError: o.Last,
	}
	switch {
	case o.Ended:
		r.Status = control.RequestEnded
	case o.Calling:
		r.Status = control.RequestCalling
	case !o.Next.IsZero():
		r.NextTry = new(o.Next.UTC())
	}
	return r
}

// OpenRequest is control.Worker's.
func (c *Control) OpenRequest(ctx context.Context, id string) (r control.OpenRequest, err error) {
	s, found, err := c.findRequest(ctx, id)
	if err != nil {
		return r, err
	}
	body, err := s.Body(ctx, id)
	if err != nil {
		return r, cmp.Or(ctx.Err(), whyNot(err))
	}
	r = openRequest(s, found)
	r.Request = &control.Value{Type: httpout.RequestType, Size: len(body), Bytes: body}
	return r, nil
}

// findRequest finds the egress of a request, and what is known of it.
func (c *Control) findRequest(ctx context.Context, id string) (*httpout.Service, *httpout.Open, error) {
	if err := c.started(); err != nil {
		return nil, nil, err
	}
	for _, s := range c.app.HTTPEgresses {
		some, err := s.Open(ctx, httpout.Selection{ID: id})
		if err != nil {
			return nil, nil, cmp.Or(ctx.Err(), whyNot(err))
		}
		for i := range some {
			if some[i].ID == id { // another request may have it as its key
				return s, &some[i], nil
			}
		}
	}
	return nil, nil, whyNot(httpout.ErrUnknown)
}

// whyNot gives an error of an HTTP egress the kind that the API knows.
func whyNot(err error) error {
	for _, k := range []struct{ is, kind error }{
		{httpout.ErrUncertain, control.ErrUnknown}, {httpout.ErrUnknown, control.ErrNotFound}, {httpout.ErrClosed, control.ErrNotRunning},
		{httpout.ErrEnded, control.ErrConflict}, {httpout.ErrCalling, control.ErrConflict}, {httpout.ErrBehind, control.ErrConflict},
		{httpout.ErrPaused, control.ErrConflict},
	} {
		if errors.Is(err, k.is) {
			return fmt.Errorf("%w: %w", k.kind, err)
		}
	}
	return err
}

// entryOf is what the audit has of a change of a request; nil: a dry run.
func entryOf(r *httpout.Open, by *control.Change) *control.AuditEntry {
	if by.DryRun {
		return nil
	}
	return &control.AuditEntry{Caller: by.Caller, From: by.From, Action: string(by.Action), Address: r.Sender.String(), Request: r.ID}
}

// RetryRequest is control.Worker's. An attempt changes nothing that is in a transaction. So it begins first, and then its record is written again
// until it is committed.
func (c *Control) RetryRequest(ctx context.Context, id string, by control.Change) (done control.Committed, err error) {
	by.Action = control.ActionRetryRequest
	s, found, err := c.findRequest(ctx, id)
	if err != nil {
		return done, err
	}
	if !by.DryRun {
		if err := c.worker.PrepareAudit(ctx); err != nil {
			return done, err
		}
	}
	if err := s.Retry(ctx, id, by.DryRun); err != nil {
		return done, whyNot(err)
	}
	for {
		done, err = c.commit(ctx, entryOf(found, &by), &Request{free: func() bool { return true }, apply: func() (string, error) {
			if t := c.task(found.Partition); t != nil && !by.DryRun {
				t.Rows.Touch() // as for a retry of an address
			}
			return fmt.Sprintf("tried the request %s of %s to %s again", id, found.Sender, s.Egress.ID), nil
		}})
		done.Partition = found.Partition
		switch {
		case err == nil || by.DryRun:
			return done, err
		case !errors.Is(err, control.ErrNotWritten) || ctx.Err() != nil:
			return done, fmt.Errorf("%w: the attempt has begun, but the audit may lack it: %w", control.ErrUnknown, err)
		}
	}
}

// EndRequest is control.Worker's. The record is in the transaction that removes the request: when that is aborted, the next one has both.
func (c *Control) EndRequest(ctx context.Context, id string, by control.Change) (done control.Committed, err error) {
	by.Action = control.ActionEndRequest
	s, found, err := c.findRequest(ctx, id)
	if err != nil {
		return done, err
	}
	done = control.Committed{Partition: found.Partition, Time: time.Now(), Done: fmt.Sprintf("ended the request %s of %s to %s", id, found.Sender, s.Egress.ID)}
	if by.DryRun {
		if found.Ended {
			err = whyNot(httpout.ErrEnded)
		}
		return done, err
	}
	if err := c.worker.PrepareAudit(ctx); err != nil {
		return done, err
	}
	var written *Request // of the last transaction that was tried
	var first Request
	if err := c.record(&first, *entryOf(found, &by)); err != nil {
		return done, err
	}
	err = s.End(ctx, id, func() {
		record := *first.Record
		written = &Request{Entry: first.Entry, Record: &record, result: make(chan outcome, 1)}
		c.loop.Commit(written)
	})
	if err != nil {
		return done, whyNot(err)
	}
	if written == nil { // its row was gone already
		return done, whyNot(httpout.ErrUnknown)
	}
	out := <-written.result // before the request was removed
	done.Transaction, done.Time = out.Transaction, out.Time
	return done, nil
}
