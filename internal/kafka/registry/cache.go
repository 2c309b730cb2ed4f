package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
)

const (
	// cached is how many ids and subjects are kept.
	cached = 1000

	// shortestPause and longestPause bound the time between two attempts for one schema.
	shortestPause = 100 * time.Millisecond
	longestPause  = 2 * time.Second
)

// A key is the id of a schema, or a subject, which stands for its latest version.
type key struct {
	id      schemas.ID
	subject string
}

func (k key) String() string {
	if k.subject != "" {
		return "subject " + k.subject
	}
	return "schema " + k.id.String()
}

func (k key) path() string {
	switch {
	case k.subject != "":
		return subjectPath(k.subject, "latest")
	case k.id.Number != 0:
		return "/schemas/ids/" + k.id.String()
	}
	return "/schemas/guids/" + k.id.String()
}

// An answer is what the registry has said of a key. Schema, unusable and missing exclude each other.
type answer struct {
	asked    time.Time // when the attempt began: the answer was true then or later; zero: there is none yet
	number   uint32    // id of a subject's schema
	schema   *schemas.Schema
	unusable error // why the schema cannot be read
	missing  bool
}

// An entry is what is known of a key. The client's mutex guards it.
type entry struct {
	key key
	answer
	missingSince time.Time // when the first of the answers in a row came that say so
	afterOutage  bool      // an attempt has failed before them: a registry that has just started may still be loading its schemas

	failure error // of the last attempt, if it got no answer
	pause   time.Duration
	next    time.Time     // no attempt begins before
	began   time.Time     // the running attempt
	running chan struct{} // closed when the attempt ends; nil: none runs
}

// entryLocked finds or adds the entry of a key, and marks it as used.
func (c *Client) entryLocked(k key) *entry {
	if at := c.entries[k]; at != nil {
		c.recent.MoveToFront(at)
		return at.Value.(*entry)
	}
	e := &entry{key: k}
	c.entries[k] = c.recent.PushFront(e)
	if len(c.entries) > cached {
		delete(c.entries, c.recent.Remove(c.recent.Back()).(*entry).key)
	}
	c.options.Metrics.schemas.WithLabelValues(c.id).Set(float64(len(c.entries)))
	return e
}

// askLocked starts an attempt, unless one runs or the last one has just ended.
func (c *Client) askLocked(e *entry, now time.Time) {
	if e.running != nil || now.Before(e.next) || c.ctx.Err() != nil {
		return
	}
	e.began, e.running = now, make(chan struct{})
	before := e.answer
	c.running.Go(func() {
		got, err := c.attempt(e.key, before)
		got.asked = now
		c.mu.Lock()
		defer c.mu.Unlock()
		c.noteLocked(e, got, err)
	})
}

// attempt gets and parses the schema of a key. The error says why there is no answer.
func (c *Client) attempt(k key, before answer) (answer, error) {
	r, err := c.describe(k.path())
	if k.subject == "" && hasCode(err, noSchema) || k.subject != "" && hasCode(err, noSubject, noVersion) || c.lacksGUIDs(k, err) {
		return answer{missing: true}, nil
	}
	if err == nil && k.subject != "" && r.ID == 0 {
		err = errNoRegistry
	}
	if err == nil && k.subject != "" && r.ID == before.number {
		return before, nil
	}
	var references []schemas.Reference
	if err == nil {
		references, err = c.references(r)
	}
	switch {
	case errors.Is(err, errTooLarge):
		return answer{unusable: err}, nil
	case err != nil:
		return answer{}, err
	}
	got := answer{number: r.ID}
	got.schema, got.unusable = schemas.Parse(r.Format, *r.Text, references)
	return got, nil
}

// lacksGUIDs reports whether the request for a GUID has failed because the registry works and has no such path, as most have not.
func (c *Client) lacksGUIDs(k key, err error) bool {
	var formats []string
	return k.subject == "" && k.id.Number == 0 && hasStatus(err, http.StatusNotFound) && c.get(c.ctx, "/schemas/types", &formats) == nil && len(formats) > 0
}

// noteLocked ends an attempt.
func (c *Client) noteLocked(e *entry, got answer, err error) {
	now, outcome := time.Now(), outcomeFound
	failed := e.failure != nil
	close(e.running)
	e.running, e.failure = nil, err
	e.pause = min(max(2*e.pause, shortestPause), longestPause)
	switch {
	case err != nil:
		outcome = outcomeFailed
	case got.missing:
		if !e.missing {
			e.missingSince, e.afterOutage = now, failed
		}
		outcome, e.answer = outcomeMissing, got
	default:
		e.answer, e.pause = got, shortestPause
	}
	e.next = now.Add(e.pause)
	if c.ctx.Err() != nil {
		return
	}
	c.options.Metrics.lookups.WithLabelValues(c.id, outcome).Inc()
	switch {
	case err != nil && !c.down:
		c.options.Log.Warn("schema registry is unavailable: records that need a new schema wait, all others continue",
			"registry", c.id, "url", c.access.Load().shown, "needed", e.key.String(), "error", err)
	case err == nil && c.down && !c.failingLocked():
		c.options.Log.Info("schema registry is available again", "registry", c.id)
		c.down = false
	}
	c.down = c.down || err != nil
}

// failingLocked reports whether attempts for any key go on failing. A registry may refuse single subjects, and the log shall not say
// in turn that it is back and that it is gone.
func (c *Client) failingLocked() bool {
	for at := c.recent.Front(); at != nil; at = at.Next() {
		if e := at.Value.(*entry); e.failure != nil && time.Since(e.next) < requestTimeout {
			return true
		}
	}
	return false
}

// Pending is the error for a schema that the registry has not given yet. It is schemas.ErrPending.
type Pending struct {
	// Failure is why the last attempt got no answer; nil: none has failed.
	Failure error

	client  *Client
	key     key
	missing bool            // the registry has no such schema so far
	began   time.Time       // the running attempt
	ended   <-chan struct{} // nil: none runs
	next    time.Time
}

func (c *Client) pendingLocked(e *entry) *Pending {
	return &Pending{Failure: e.failure, client: c, key: e.key, missing: e.missing, began: e.began, ended: e.running, next: e.next}
}

// Error names the schema, the registry and the cause.
func (p *Pending) Error() string {
	switch {
	case p.Failure != nil:
		return fmt.Sprintf("%s is needed from %s: %v", p.key, p.client, p.Failure)
	case p.missing:
		return fmt.Sprintf("%s is not in %s so far; its replicas get %s to learn of it", p.key, p.client, p.client.options.ReplicaLag)
	}
	return fmt.Sprintf("%s is needed from %s, which has not answered yet", p.key, p.client)
}

// Unwrap gives schemas.ErrPending, and the failure.
func (p *Pending) Unwrap() []error {
	if p.Failure == nil {
		return []error{schemas.ErrPending}
	}
	return []error{schemas.ErrPending, p.Failure}
}

// Await waits for the running attempt until that is as old as patience, and reports whether it has ended. So all who need one schema from
// a registry that hangs lose that time once, not each of them.
func (p *Pending) Await(ctx context.Context, patience time.Duration) bool {
	if p.ended == nil {
		return false
	}
	ctx, cancel := context.WithDeadline(ctx, p.began.Add(patience))
	defer cancel()
	select {
	case <-p.ended:
		return true
	case <-ctx.Done():
		return false
	}
}

// awaitChange waits until asking again may give something else. It reports false when ctx is done or the client is closed.
func (p *Pending) awaitChange(ctx context.Context) bool {
	var due <-chan time.Time
	if p.ended == nil {
		due = time.After(time.Until(p.next))
	}
	select {
	case <-p.ended:
	case <-due:
	case <-ctx.Done():
	case <-p.client.ctx.Done():
	}
	return ctx.Err() == nil && p.client.ctx.Err() == nil
}
