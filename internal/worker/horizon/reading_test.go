package horizon

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/horizon/positions"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestAnotherWorkerReadsWhatAnOwnerTells(t *testing.T) {
	all := []module.TopicPartition{{Topic: "mailbox"}, {Topic: "in"}, {Topic: "a/b c;d:far-in"}, {Topic: "a/b c;d:far-in", Partition: 1}}
	rapid.Check(t, func(t *rapid.T) {
		g, owner := New(Config{}), task.New(task.Config{})
		g.texts.withOffsets, g.telling.throttled = true, map[*task.Source]bool{}
		for i, tp := range all {
			s := task.NewSource(tp.Topic, tp.Partition, [16]byte{}, state.Progress{Position: rapid.Int64Range(0, 1<<60).Draw(t, "position")})
			s.Pass(s.Next() + rapid.Int64Range(0, 2).Draw(t, "read on"))
			s.Ingress, g.telling.throttled[s] = i > 0, rapid.Bool().Draw(t, "throttled")
			owner.AddSource(s)
		}
		offsets := map[module.TopicPartition]cluster.Offset{}
		for i, s := range owner.Sources()[:2] {
			m := transaction.Metadata{Transaction: "w/1", Producer: "app-w-0", Recording: "r", Admin: "http://w", Reading: g.Reading(owner, s)}
			offsets[all[i]] = cluster.Offset{At: s.Written(), Metadata: m.String()}
		}
		found := positionsOf(Question{Mailbox: "mailbox", Partitions: 1}, all, offsets)
		for i, s := range owner.Sources() {
			want := positions.Position{Offset: s.Next(), Done: offsets[all[i]].At, Throttled: g.telling.throttled[s], Commit: "w/1"}
			want.Entries = found[all[i]].Entries
			if found[all[i]] != want {
				t.Errorf("%v is at %+v, want %+v", all[i], found[all[i]], want)
			}
		}
	})
}

func TestTheProofsOfALongBacklogAreFewAndSpreadOverIt(t *testing.T) {
	l := &series{}
	for second := range int64(3200) {
		l.add(&proof{moment: &moment{at: time.Unix(second, 0)}})
	}
	if len(l.proofs) != mostProofs || l.proofs[0].at.Unix() != 0 {
		t.Fatalf("%d proofs, the first of %v", len(l.proofs), l.proofs[0].at)
	}
	for i, p := range l.proofs[1:] {
		if gap := p.at.Sub(l.proofs[i].at); gap > 250*time.Second {
			t.Errorf("the horizon stands still for %v", gap)
		}
	}
}
