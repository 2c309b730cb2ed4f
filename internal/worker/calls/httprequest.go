package calls

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/httpout"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

// packRequest turns a request to a service into an outbox entry. It is checked here: a function learns only from a refused answer what is wrong with it.
func (c *Calls) packRequest(a *Call, to *target, m *protocol.EgressMessage) error {
	argument := protocol.ArgumentOf(m)
	value, err := requestIn(argument)
	var request httpout.Request
	if err == nil {
		request, err = httpout.AcceptRequest(value, to.http)
	}
	if err != nil {
		return fmt.Errorf("egress %s: %w", to.name, err)
	}
	r := &kgo.Record{
		Key: []byte(httpout.RequestType), Value: request.WithoutShare,
		Headers: []kgo.RecordHeader{{Key: httpout.HeaderFunction, Value: []byte(a.Target.Type.String())}},
	}
	if request.Share != "" {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: httpout.HeaderShare, Value: []byte(request.Share)})
	}
	if overlaps(argument) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: httpout.HeaderOverlap, Value: []byte("1")})
	}
	if a.Trace != nil {
		a.traceRecord(r)
	}
	return c.addToOutbox(a, OutboxEntry{to.name, outbox.AppendRecord(nil, r)}, "egress "+to.name+": a request")
}

// overlaps reports whether the value of a request has httpout.HeaderOverlap.
func overlaps(argument []byte) bool {
	headers, err := protocol.Metadata(argument)
	return err == nil && slices.ContainsFunc(headers, func(h protocol.KafkaHeader) bool { return h.Key == httpout.HeaderOverlap })
}

// requestIn finds the JSON of a request. The official Go SDK can only send Kafka records, whose value it is then; their topic means nothing.
func requestIn(argument []byte) ([]byte, error) {
	typename, hasValue, value, err := protocol.ParseTypedValue(argument)
	switch {
	case err != nil:
		return nil, err
	case protocol.IsKafkaProducerRecord(typename):
		r, err := protocol.ParseKafkaProducerRecord(value)
		return r.Value, err
	case typename != httpout.RequestType:
		return nil, fmt.Errorf("it accepts values of type %s, not %q", httpout.RequestType, typename)
	case !hasValue:
		return nil, errors.New("the request has no value")
	}
	return value, nil
}
