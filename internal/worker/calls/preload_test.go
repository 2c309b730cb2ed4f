package calls

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

func TestPreloadedAnswersOfAnyShapeKeepTheirOrder(t *testing.T) {
	no := func() bool { return false }
	in := Inbox{Full: no, FullForDue: no, FullOfBulk: no, FullOfChains: no}
	calls := inProcess(t, testModule(), sleeps).beginMany("a", 2*answersPreloaded+1)
	calls[1].Effects.Mutations = []protocol.Mutation{{Delete: true}}
	calls[2].Effects.Mutations = []protocol.Mutation{{Value: []byte("v")}}
	calls[3].Records = []*kgo.Record{{}}
	calls[4].Records = make([]*kgo.Record, 0, 1)
	in.others = append(in.others, calls...)
	for i, want := range calls {
		if in.Next() != want {
			t.Fatalf("answer %d is not next", i)
		}
	}
	if in.Next() != nil || in.preloaded != 0 {
		t.Errorf("an answer is left, or %d count as preloaded", in.preloaded)
	}
}
