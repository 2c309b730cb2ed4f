package takeover

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// TestTheOffsetsTellWhetherAForgottenTransactionWasCommitted has a transaction that has read up to offset 5 of the mailbox and to 7 of an
// ingress topic.
func TestTheOffsetsTellWhetherAForgottenTransactionWasCommitted(t *testing.T) {
	mailbox, in := module.TopicPartition{Topic: "mailbox", Partition: 2}, module.TopicPartition{Topic: "in", Partition: 2}
	offset := func(at int64, id string, guess bool) cluster.Offset {
		return cluster.Offset{At: at, Metadata: transaction.Metadata{Transaction: id, Producer: "p", Guess: guess}.String()}
	}
	const id = "w1/a/10"
	for _, c := range []struct {
		name        string
		mailbox, in cluster.Offset
		want        bool
		untold      bool
	}{
		{name: "the offsets have its name", mailbox: offset(5, id, false), in: offset(7, id, false), want: true},
		{name: "a barrier came behind it", mailbox: offset(5, "w2/b/1", true), in: offset(7, id, false), want: true},
		{name: "they have the name of the one before", mailbox: offset(4, "w1/a/9", false), in: offset(7, "w1/a/9", false)},
		{name: "they have the name of another worker's", mailbox: offset(5, "w3/c/99", false), in: offset(7, "w3/c/99", false)},
		{name: "its process went on, as after an abort", mailbox: offset(6, "w1/a/11", false), in: offset(8, "w1/a/11", false), untold: true},
		{name: "only barriers have written offsets, from before it", mailbox: offset(4, "w2/b/1", true), in: cluster.Offset{At: -1}},
		{name: "only barriers have written offsets, perhaps behind it", mailbox: offset(5, "w2/b/1", true), in: cluster.Offset{At: -1}, untold: true},
		{name: "somebody else has written them", mailbox: cluster.Offset{At: 1}, in: cluster.Offset{At: 1}, untold: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &startFinder{
				sources: map[int32][]sources.Source{2: {{Topic: "mailbox", Partition: 2}, {Topic: "in", Partition: 2}}},
				offsets: map[module.TopicPartition]cluster.Offset{mailbox: c.mailbox, in: c.in},
			}
			w := &written{transactions: []string{id}, progress: map[module.TopicPartition]int64{mailbox: 5, in: 7}, more: true}
			got, err := w.committed(f, 2)
			if got != c.want || errors.Is(err, errOutcomeUnknown) != c.untold || err != nil && !c.untold {
				t.Errorf("committed: %v, %v; want %v, untold %v", got, err, c.want, c.untold)
			}
			if f.outdated = true; !c.untold {
				if _, err := w.committed(f, 2); !errors.Is(err, errOutcomeUnknown) {
					t.Errorf("by offsets that may be outdated it is %v", err)
				}
			}
		})
	}
	if committed, err := (&written{}).committed(&startFinder{}, 2); committed || err != nil {
		t.Errorf("a barrier of a gone owner: %v, %v", committed, err)
	}
	if committed, err := (&written{barrier: true}).committed(&startFinder{}, 2); !committed || err != nil {
		t.Errorf("the barrier of this take-over: %v, %v", committed, err)
	}
}

// The transaction has moved no position, and a barrier has replaced the offset of the mailbox. If it was committed, only the offset of "in" has its name.
func TestTheOffsetOfAQuietTopicAloneProvesNoAbort(t *testing.T) {
	store, err := state.Open(state.Options{Dir: "state", FS: vfs.NewMem(), ApplicationID: "app"})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if err := store.Apply([]state.Change{{Rows: []state.Row{{Key: state.ProgressKey("in", 0), Value: state.AppendProgress(nil, state.Progress{})}}}}); err != nil {
		t.Fatal(err)
	}
	const id, earlier, removed = "w1/a/10", "w1/a/9", ""
	for _, in := range []string{id, earlier, removed} {
		f := &startFinder{Env: &Env{Store: store}, sources: map[int32][]sources.Source{}, offsets: map[module.TopicPartition]cluster.Offset{}}
		add := func(topic, name string) {
			f.sources[0] = append(f.sources[0], sources.Source{Topic: topic})
			m := transaction.Metadata{Transaction: name, Producer: "p", Guess: topic == "mailbox"}
			f.offsets[module.TopicPartition{Topic: topic}] = cluster.Offset{At: 5, Metadata: m.String()}
		}
		add("mailbox", "w2/b/1")
		add("quiet", "w1/a/3")
		if in != removed {
			add("in", in)
		}
		w := &written{transactions: []string{id}, progress: map[module.TopicPartition]int64{{Topic: "mailbox"}: 5}, more: true}
		if got, err := w.committed(f, 0); got != (in == id) || errors.Is(err, errOutcomeUnknown) != (in == removed) {
			t.Errorf("the offset names %q: committed %v, %v", in, got, err)
		}
	}
}
