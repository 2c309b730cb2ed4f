package records

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/registry"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A preview decodes records as a worker will, for a topic whose id or type is in a field or a header. There KEY=VALUE does not say who gets a record.
// It only warns, because people also send wrong records on purpose.
type preview struct {
	decoder *ingress.Decoder
	id      module.RecordPart
	batches map[module.TypeName]module.Batch
	log     *slog.Logger
	warned  map[string]bool
}

// newPreview returns nil for other topics.
func newPreview(ctx context.Context, to target, log *slog.Logger) *preview {
	if to.declared.ID.IsZero() && to.declared.TypeFrom.IsZero() {
		return nil
	}
	p := &preview{id: to.declared.ID, batches: to.declared.Batches, log: log, warned: map[string]bool{}}
	p.decoder = ingress.NewDecoder(&module.Ingress{}, &to.declared, func(module.TypeName) bool { return true }, 0)
	p.decoder.ReadPartition(to.topic, [16]byte{}, 0) // Any will do: the ids of batches are not looked at.
	p.decoder.CountSkipped(func() { p.warnOnce("a record will be skipped, because its type is not among the types of the topic") })
	if to.schemas != nil {
		p.decoder.UseSchemas(to.schemas.writer.Client.Waiting(ctx, registry.ShowPatience))
	}
	return p
}

func (p *preview) look(r *kgo.Record, key string) {
	if p == nil {
		return
	}
	messages, err := p.decoder.Decode(r)
	if invalid, is := errors.AsType[*ingress.Invalid](err); is {
		p.warnOnce("a record will be invalid", "error", errors.Unwrap(invalid.Detail)) // without its offset, which it does not have yet
	}
	messages = slices.DeleteFunc(messages, func(e protocol.Envelope) bool { _, is := p.batches[e.Target.Type]; return is })
	if len(messages) > 0 && key != "" && key != messages[0].Target.ID && (p.id.Field != "" || p.id.Header != "") {
		p.warnOnce("the id of a record is "+p.id.String()+", not its key", "key", key, "id", messages[0].Target.ID)
	}
}

func (p *preview) warnOnce(message string, args ...any) {
	if !p.warned[message] {
		p.warned[message] = true
		p.log.Warn(message, args...)
	}
}
