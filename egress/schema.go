package egress

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A SchemaWriter writes keys and values with the latest schema of a subject.
type SchemaWriter interface {
	Key(ctx context.Context, subject, id string) ([]byte, error)
	// Value gives nil for the JSON null.
	Value(ctx context.Context, subject, message string, json []byte) ([]byte, error)
}

// A SchemaError says which part of a record could not be written with its schema.
type SchemaError struct {
	Part string // "key" or "value"
	Err  error  // of the SchemaWriter
}

// Error names the part and the cause.
func (e *SchemaError) Error() string { return "its " + e.Part + " cannot be written: " + e.Err.Error() }

// Unwrap gives the cause.
func (e *SchemaError) Unwrap() error { return e.Err }

// WriteSchemas turns the text of a record from Encode into the formats of a schema registry, as far as its egress has them. After an
// error, which is a *SchemaError, the record is unchanged.
func WriteSchemas(ctx context.Context, r *kgo.Record, e *module.Egress, w SchemaWriter) (err error) {
	key, value := r.Key, r.Value
	if e.Format.Key == module.KeyRegistry && key != nil {
		if key, err = w.Key(ctx, e.KeySubject.Of(r.Topic), string(key)); err != nil {
			return &SchemaError{"key", err}
		}
	}
	if e.Format.Value == module.ValueRegistry && value != nil { // A tombstone needs no schema.
		if value, err = w.Value(ctx, e.ValueSubject.Of(r.Topic), e.ValueMessage, value); err != nil {
			return &SchemaError{"value", err}
		}
	}
	r.Key, r.Value = key, value
	// A function may pass on the headers of the record that it got. Consumers would believe these more than the prefix.
	r.Headers = slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool {
		return h.Key == schemas.KeyHeader && e.Format.Key == module.KeyRegistry || h.Key == schemas.ValueHeader && e.Format.Value == module.ValueRegistry
	})
	return nil
}
