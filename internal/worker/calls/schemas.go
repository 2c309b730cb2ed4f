package calls

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/registry"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A Mismatch is an egress record that does not fit its schema. It becomes a dead letter, and the rest of its answer takes effect.
type Mismatch struct {
	Egress string
	Record *kgo.Record // as the function gave it
	Why    error
}

// writeSchemas writes a record of an egress that has a schema registry, and reports whether it is to be sent. Only this call waits for a
// schema that is not known yet, until it is abandoned.
func (c *Calls) writeSchemas(a *Call, to *target, r *kgo.Record) (send bool, err error) {
	client := c.Registries[to.schemas.Registry]
	if client == nil {
		return false, fmt.Errorf("egress %s: the worker was started without registry %s", to.name, to.schemas.Registry)
	}
	if a.written.IsZero() { // one time for all records, so that the registry is asked once however many do not fit
		a.written = time.Now()
	}
	given := len(r.Key) + len(r.Value)
	err = writeRecord(a.Context, r, to.schemas, registry.Writer{Client: client, Since: a.written, Persist: true})
	if err == nil {
		err = c.grow(a, to, len(r.Key)+len(r.Value)-given)
		return err == nil, err
	}
	refusal := &egress.Refusal{Topic: r.Topic, Reason: egress.NoSchema, Detail: err}
	if mismatch := (*registry.Mismatch)(nil); errors.As(err, &mismatch) {
		refusal.Reason = egress.SchemaMismatch
		if to.schemas.Invalid != module.InvalidRefuse {
			a.Mismatches = append(a.Mismatches, Mismatch{Egress: to.name, Record: r, Why: refusal})
			return false, nil
		}
	}
	return false, refusal
}

// writeRecord is egress.WriteSchemas, but a value that may not be written comes before a key that does not fit. The dead letter for
// that key would have in clear what the value's schema encrypts.
func writeRecord(ctx context.Context, r *kgo.Record, e *module.Egress, w registry.Writer) error {
	err := egress.WriteSchemas(ctx, r, e, w)
	if err == nil || e.Format.Value != module.ValueRegistry || !errors.As(err, new(*registry.Mismatch)) {
		return err
	}
	if _, refused := w.Latest(ctx, e.ValueSubject.Of(r.Topic)); refused != nil && !errors.Is(refused, registry.ErrNoSubject) {
		return &egress.SchemaError{Part: "value", Err: refused}
	}
	return err
}

// maxGrowth bounds what schemas add to the records of an answer: with its defaults, the JSON {} can become a megabyte.
const maxGrowth = 32 << 20

// grow counts the bytes that a record has gained as part of its answer.
func (c *Calls) grow(a *Call, to *target, bytes int) error {
	if bytes <= 0 {
		return nil
	}
	a.Size, a.grown = a.Size+bytes, a.grown+bytes
	c.Bodies.Grown(bytes)
	if a.grown > maxGrowth {
		return fmt.Errorf("egress %s: the defaults of their schemas add more than %d bytes to the records of one answer: "+
			"send fewer records in one call, or make the defaults smaller", to.name, maxGrowth)
	}
	return nil
}
