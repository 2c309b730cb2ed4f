package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
)

// missingHolds is for how long an answer that a schema does not exist counts for records that come after it. It is longer than the pause
// between two attempts, so that a producer with a wrong id does not stop its partition at each record.
const missingHolds = 2 * longestPause

// Lookup gives the schema with an id, and never waits. The error is a *Pending until the registry has answered.
//
// The record with that id was in its topic at the time existed, so its schema was registered by then. A registry that still does not
// have it after ReplicaLag will not get it: then the error is schemas.ErrUnknown. A withheld schema gets more time.
// An optional schema may get less time, and its error may be schemas.ErrRefused.
func (c *Client) Lookup(id schemas.ID, existed time.Time) (*schemas.Schema, error) {
	return c.lookup(id, existed, c.options.ReplicaLag)
}

func (c *Client) lookup(id schemas.ID, existed time.Time, lag time.Duration) (*schemas.Schema, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entryLocked(key{id: id})
	switch {
	case e.unreadable != nil:
		return nil, fmt.Errorf("schema %s of registry %s cannot be used: %w", id, c.id, e.unreadable)
	case e.schema != nil:
		return e.schema, nil
	}
	c.askLocked(e, time.Now())
	since := existed
	if e.afterOutage || e.missingSince.Before(since) {
		since = e.missingSince
	}
	if e.withheld {
		lag = withheldLags * c.options.ReplicaLag
		if since.Before(e.withheldSince) {
			since = e.withheldSince
		}
	}
	switch {
	case e.refusal != nil && e.refusalHolds(existed, since, lag):
		return nil, e.refusal.err
	case !e.missing || existed.Sub(e.asked) >= missingHolds || lag > 0 && e.asked.Sub(since) < lag:
		return nil, c.pendingLocked(e)
	case e.cause != nil:
		return nil, unknownError{fmt.Errorf("it was written with schema %s, which %s does not give: %w", id, c, e.cause)}
	}
	return nil, fmt.Errorf("it was written with schema %s, and %s says that %w: "+
		"check that producer and worker use the same registry and context, and that the worker may read the schema", id, c, schemas.ErrUnknown)
}

// An unknownError is schemas.ErrUnknown with a text of its own.
type unknownError struct{ error }

func (unknownError) Unwrap() error { return schemas.ErrUnknown }

// Again repeats the Lookup that gave p. It gives nil if the schema is not pending any more.
func (p *Pending) Again(existed time.Time) (still *Pending) {
	_, err := p.client.Lookup(p.key.id, existed)
	errors.As(err, &still)
	return still
}

// Waiting returns a source for commands and operators, who have single records and want an answer now. It waits for one attempt, but
// no longer than patience, and believes the registry at once if that says that a schema does not exist.
func (c *Client) Waiting(ctx context.Context, patience time.Duration) schemas.Source {
	return waiting{c, ctx, patience}
}

type waiting struct {
	client   *Client
	ctx      context.Context
	patience time.Duration
}

// Schema is schemas.Source's.
func (w waiting) Schema(id schemas.ID) (*schemas.Schema, error) {
	now := time.Now()
	s, err := w.client.lookup(id, now, 0)
	if p := (*Pending)(nil); errors.As(err, &p) && p.Await(w.ctx, w.patience) {
		return w.client.lookup(id, now, 0)
	}
	return s, err
}
