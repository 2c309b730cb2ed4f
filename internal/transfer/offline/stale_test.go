package offline

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The bootstrap address leads to a broker for which partition 0 is still empty.
func TestAReadThroughAStaleBrokerIsComplete(t *testing.T) {
	for _, from := range []int64{0, 10} {
		virtual.Subtest(t, fmt.Sprint("from offset ", from), func(t *testing.T) {
			c, settings := inMemory(t)
			stale := virtual.NewStaleBroker(t, c, "in")
			stale.Depose()
			fill(t, settings)
			a := application(t, at(t, stale.Addr).With(virtual.ClientOptions()...))
			spans, err := a.Spans(t.Context(), "in", 1, map[int32]int64{0: from})
			if err != nil {
				t.Fatal(err)
			}
			next := from
			err = a.Records(t.Context(), "in", spans, func(_ int32, records []*kgo.Record) error {
				next += int64(len(records))
				return nil
			})
			if err != nil || next != perPartition {
				t.Errorf("read up to offset %d (%v), want %d", next, err, perPartition)
			}
		})
	}
}
