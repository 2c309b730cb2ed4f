package records

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestARecordForBatchesNeedsNoID(t *testing.T) {
	fn := module.TypeName{Namespace: "a", Name: "f"}
	p := newPreview(t.Context(), target{topic: "in", declared: module.IngressTopic{
		ValueType: "a/v", ID: module.RecordPart{Header: "user"}, Targets: []module.TypeName{fn}, Batches: map[module.TypeName]module.Batch{fn: {Size: 1}},
	}}, slog.New(slog.DiscardHandler))
	p.look(&kgo.Record{Key: []byte("k"), Value: []byte("v")}, "k")
	if len(p.warned) > 0 {
		t.Errorf("it warns: %v", p.warned)
	}
}
