package health

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/reading"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Flink commits once for each checkpoint, which may be several minutes apart. That is no trouble while it goes on writing.
func TestALongTransactionWhoseProducerLivesIsNoTrouble(t *testing.T) {
	t.Parallel()
	tp, now := module.TopicPartition{Topic: "in"}, time.Unix(1_000_000, 0)
	for idle, want := range map[time.Duration]bool{time.Second: false, -time.Second: false, time.Minute: true} {
		h := &OpenTransactions{after: 30 * time.Second, stalled: map[module.TopicPartition]stalledSource{
			tp: {blocking: &cluster.Blocking{Began: now.Add(-5 * time.Minute), Wrote: now.Add(-idle)}},
		}}
		if found := h.longOpen(tp, now) != nil; found != want {
			t.Errorf("%v after the last record of a transaction that is open for 5 minutes: told %v, want %v", idle, found, want)
		}
	}
}

// A reason without words would make a line that helps nobody.
func TestEveryReasonToWaitHasWords(t *testing.T) {
	t.Parallel()
	for o := dispatch.None + 1; o <= dispatch.MemoryUsed; o++ {
		if text := waitTexts[o.String()]; o != dispatch.CircuitOpen && o != dispatch.Throttled && (text.why == "" || text.help == "") {
			t.Errorf("%s has none", o)
		}
	}
	for h := reading.NoReason + 1; h <= reading.FunctionDown; h++ {
		if text := waitTexts[h.String()]; text.why == "" || text.help == "" {
			t.Errorf("%s has none", h)
		}
	}
}
