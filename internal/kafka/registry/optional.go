package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
)

// The schema of a key that is not the id is optional, because most functions never read such a key. Its
// records wait for what ends by itself, so that an outage or a lagging replica changes no result. They
// do not wait for an operator, as those in missing.go do.

// firstSchemaLag replaces ReplicaLag if the keys of a topic have no schema so far. Then they are
// probably of another format, and only look as if they began with an id.
const firstSchemaLag = 5 * time.Second

// lateKeyPatience is how long calls wait for one attempt. Their functions may not even read the key.
const lateKeyPatience = 500 * time.Millisecond

// LateKey decodes a key whose schema was refused when its record was read. The text is nil if the key
// turns out not to have the registry's format. Unless the result is final, ask again later.
func (c *Client) LateKey(ctx context.Context, subject string, key, header []byte) (text []byte, final bool) {
	id, data, err := schemas.Split(key, header)
	if err != nil {
		return nil, true
	}
	id.Subject, id.Optional = subject, true
	now := time.Now()
	s, err := c.Lookup(id, now)
	if p, is := errors.AsType[*Pending](err); is && p.Failure == nil && p.Await(ctx, lateKeyPatience) {
		s, err = c.Lookup(id, now)
	}
	if err != nil {
		return nil, !errors.Is(err, schemas.ErrPending) && !errors.Is(err, schemas.ErrRefused)
	}
	decoded, err := s.DecodeKey(data)
	if err != nil {
		return nil, true
	}
	return []byte(decoded), true
}

// A refusal is the answer of a registry that does not give an optional schema.
type refusal struct {
	err error         // wraps schemas.ErrUnknown or schemas.ErrRefused
	lag time.Duration // for how long a replica may be the cause
}

// withoutOptionalSchema is withoutSchema for an optional schema that the registry has refused.
func (c *Client) withoutOptionalSchema(id schemas.ID, cause error) (answer, error) {
	missing, err := c.provesMissing(id, cause)
	if unavailable(err) {
		return answer{}, err
	}
	kind := schemas.ErrRefused
	if missing {
		kind = schemas.ErrUnknown
	}
	r := &refusal{err: fmt.Errorf("schema %s of %s: %w: %w", id, c, kind, cause)}
	if notFound(cause) {
		r.lag = c.options.ReplicaLag
		if _, err := c.latestOf(id.Subject); refused(err) && c.lastFound(id.Subject) == (schemas.ID{}) {
			r.lag = min(r.lag, firstSchemaLag)
		}
	}
	return answer{missing: true, refusal: r}, nil
}

// refusalHolds reports whether a record goes on without its optional schema. The replicas have had time
// since the given moment. An old refusal is checked again first, unless the registry is down.
func (e *entry) refusalHolds(existed, since time.Time, lag time.Duration) bool {
	lag = min(lag, e.refusal.lag)
	return (lag == 0 || e.asked.Sub(since) >= lag) && (existed.Sub(e.asked) < missingHolds || e.failure != nil)
}
