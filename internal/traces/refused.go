package traces

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// A refusal is what a collector says of spans that it did not take although its answer is 200: a partial success of OTLP.
type refusal struct {
	spans  int
	reason string
}

// The fields of ExportTraceServiceResponse and of its ExportTracePartialSuccess.
const (
	partialSuccess = 1
	rejectedSpans  = 1
	errorMessage   = 2
)

// refusalOf reads the body of an answer. One that is no protobuf message refuses nothing.
func refusalOf(body []byte) (r refusal) {
	for partial := range protofield.UntilDamage(body) {
		if !partial.IsBytes(partialSuccess) {
			continue
		}
		for f := range protofield.UntilDamage(partial.Value) {
			switch {
			case f.IsVarint(rejectedSpans):
				r.spans = int(min(f.Varint(), 1<<30))
			case f.IsBytes(errorMessage):
				r.reason = fmt.Sprintf("%.*s", answerText, f.Value)
			}
		}
	}
	return r
}
