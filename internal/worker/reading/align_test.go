package reading

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func sortingReaders(t *testing.T, budget int64, topics ...module.IngressTopic) *Readers {
	m := &module.Module{Ingresses: []module.Ingress{{Topics: topics}}}
	m.Application.BacklogOrder, m.Application.Limits = module.BacklogOrderTime, module.Limits{ReadBudgetBytes: budget, RecordsPerSource: 1000}
	return New(t.Context(), Config{Module: m, Loop: &inlineLoop{}})
}

func TestAllThatIsReadAheadFitsTheBufferOfOneTask(t *testing.T) {
	for _, c := range []struct{ budget, partitions, size int64 }{{64 << 20, 8, 1}, {64 << 20, 100, 1}, {1 << 30, 8, 100}, {64 << 20, 8, 10_000}, {1 << 20, 2, 1000}} {
		rs := sortingReaders(t, c.budget)
		rs.shareAhead(int(c.partitions))
		r, f := &reader{readers: rs, recordSize: c.size + task.MessageCost}, &Feed{Source: task.NewSource("in", 0, [16]byte{}, state.Progress{}), paused: true}
		f.Source.TimeOf(0, 1000, 1000)
		b := &Batch{Feed: f, Envelopes: make([]protocol.Envelope, r.atOnce()), Bytes: r.atOnce() * int(c.size)}
		batches := int64(cap(rs.batches) + 1) // under way at the pause
		for ; !rs.isAheadOfTime(f, 1); batches++ {
			rs.holdForTime(b)
		}
		if all := batches * c.partitions; all*b.weight() > c.budget || all*int64(len(b.Envelopes)) > task.MostBuffered {
			t.Errorf("%+v: %d batches of %d records are read ahead", c, all, len(b.Envelopes))
		}
	}
}

func TestASortedBacklogGathersUnlessAWatermarkWaitsForItsFunction(t *testing.T) {
	alone, sender := []protocol.TypeName{{Namespace: "t", Name: "alone"}}, []protocol.TypeName{{Namespace: "t", Name: "sender"}}
	rs := sortingReaders(t, 64<<20, module.IngressTopic{Targets: sender, Reaches: []protocol.TypeName{{Namespace: "t", Name: "receiver"}}})
	for want, targets := range map[bool][]protocol.TypeName{true: alone, false: sender} {
		a, began := rs.readAheadOf(targets), time.Now()
		a.credit = leastCredit
		rs.noteBacklog(a, &Batch{Feed: &Feed{Source: &task.Source{}}, Records: make([]Record, 1), Readable: RecordsPerPoll})
		if gathers := a.gatherUntil.After(began); gathers != want {
			t.Errorf("%v gathers: %t", targets, gathers)
		}
	}
}
