package registry

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
)

const (
	// cached is how many ids and subjects are kept.
	cached = 1000

	// shortestPause and longestPause bound the time between two attempts for one schema.
	shortestPause = 100 * time.Millisecond
	longestPause  = 2 * time.Second

	// shortestOutage is longer than single failed attempts take, which must not keep a missing schema pending for ever.
	shortestOutage = 3 * requestTimeout
)

// A key is the id of a schema with the subject of its topic, or a subject, which stands for its latest version.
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

// An answer is what the registry has said of a key.
type answer struct {
	asked   time.Time         // when the attempt began: the answer was true then or later; zero: there is none yet
	number  uint32            // id of a subject's schema
	version [sha256.Size]byte // hash of a subject's latest version
	schema  *schemas.Schema   // nil: it is missing, or can be neither read nor written
	usability

	missing  bool
	withheld bool  // it only counts as missing, as missing.go explains
	cause    error // of its being missing; nil: the registry does not have it

	refusal *refusal // nil, unless the missing schema is optional
}

// An entry is what is known of a key. The client's mutex guards it.
type entry struct {
	key key
	answer
	missingSince  time.Time // when the first of the answers in a row came that say so
	missingLast   time.Time // when the last of them came
	withheldSince time.Time // when the registry began to withhold any schema of the topic
	afterOutage   bool      // an attempt has failed before them: a registry that has just started may still be loading its schemas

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
	if k.subject != "" {
		return c.attemptSubject(k.subject, before)
	}
	r, references, err := c.byID(k.id)
	switch {
	case errors.Is(err, errTooLarge):
		return answer{usability: unusable(err)}, nil
	case k.id.Optional && refused(err):
		return c.withoutOptionalSchema(k.id, err)
	case err != nil:
		return c.withoutSchema(k.id, err)
	}
	return c.parse(&r, references), nil
}

func (c *Client) attemptSubject(subject string, before answer) (answer, error) {
	r, err := c.latestOf(subject)
	if notFound(err) {
		return answer{missing: true}, nil
	}
	described, _ := json.Marshal(r) // which came from JSON
	version := sha256.Sum256(described)
	if err == nil && version == before.version && !r.followsLatest() {
		return before, nil
	}
	var references []schemas.Reference
	if err == nil {
		references, err = c.references(r, contextOf(r.Subject))
	}
	switch {
	case notFound(err):
		return answer{usability: unusable(fmt.Errorf("%w: register the reference, or allow the registry's user to read its subject", err))}, nil
	case errors.Is(err, errTooLarge), invalid(err):
		return answer{usability: unusable(err)}, nil
	case err != nil:
		return answer{}, err
	}
	got := c.parse(&r, references)
	got.version = version
	return got, nil
}

func (c *Client) parse(r *registered, references []schemas.Reference) answer {
	schema, err := schemas.Parse(r.format(), *r.Text, references)
	if err != nil {
		return answer{number: r.ID, usability: unusable(err)}
	}
	return answer{number: r.ID, schema: schema.WithUnionNames(c.unionNames), usability: judgeRules(r, references, c.switches)}
}

// noteMissing takes an answer that the schema is missing. The time for which it has been missing starts anew after an outage.
func (e *entry) noteMissing(got answer, failed bool, now time.Time) {
	outage := failed || got.withheld && !refused(got.cause)
	if !e.missing || got.withheld && !e.withheld || outage && got.asked.Sub(e.missingLast) > shortestOutage {
		e.missingSince, e.afterOutage = now, outage
	}
	e.answer, e.missingLast = got, now
}

// noteLocked ends an attempt.
func (c *Client) noteLocked(e *entry, got answer, err error) {
	now, outcome := time.Now(), outcomeFound
	failed := e.failure != nil
	close(e.running)
	e.running, e.failure = nil, err
	e.pause = backoff.Next(e.pause, shortestPause, longestPause)
	switch {
	case err != nil:
		outcome = outcomeFailed
	case got.missing:
		outcome = outcomeMissing
		e.noteMissing(got, failed, now)
		if got.withheld {
			e.withheldSince = c.firstWithheldLocked(e)
		}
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
	// Failure is why the last attempt got no answer, or why the schema is withheld; nil: neither is the case.
	Failure error

	client  *Client
	key     key
	missing bool            // the registry has no such schema so far
	cause   error           // of its being missing
	began   time.Time       // the running attempt
	ended   <-chan struct{} // nil: none runs
	next    time.Time
}

func (c *Client) pendingLocked(e *entry) *Pending {
	p := &Pending{Failure: e.failure, client: c, key: e.key, missing: e.missing, cause: e.cause, began: e.began, ended: e.running, next: e.next}
	if e.failure == nil && e.withheld {
		p.Failure = fmt.Errorf("%w; it gives other schemas of the topic, so records with this one are invalid after %s", e.cause, withheldLags*c.options.ReplicaLag)
	}
	return p
}

// Error names the schema, the registry and the cause.
func (p *Pending) Error() string {
	switch {
	case p.Failure != nil && p.key.id.Optional:
		return fmt.Sprintf("%s is needed from %s: %v; it is the schema of a key that is not the id, "+
			"so if no function reads the key, set keyFormat of the topic to text", p.key, p.client, p.Failure)
	case p.Failure != nil:
		return fmt.Sprintf("%s is needed from %s: %v", p.key, p.client, p.Failure)
	case p.missing && p.cause != nil:
		return fmt.Sprintf("%s is not complete in %s so far: %v; its replicas get %s to learn of it", p.key, p.client, p.cause, p.client.options.ReplicaLag)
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
