package changelog

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// A barrier is produced some time after the cut that made it. In a new changelog it is the first record: the position behind it
// must not look older than the log, which would pass for one that was created anew.
func TestAStoreIsNotOlderThanTheBarrierThatItHas(t *testing.T) {
	store, err := state.Open(state.Options{Dir: t.TempDir(), ApplicationID: "app"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = store.Close() }()
	cut := time.UnixMilli(1_000_000)
	produced := cut.Add(3 * time.Millisecond)
	barrier := Encode("app-changelog", 0, state.Row{Key: state.BarrierKey(), Value: state.AppendBarrier(nil, state.Barrier{Owner: "w1", Transaction: "w1/n/1", Time: cut})})
	barrier.Timestamp = produced
	id := state.GenerationID(1)
	if done, err := NewReplay(store, 0, id, 0, 0).Records([]*kgo.Record{barrier}, cut); err != nil || !done {
		t.Fatal(done, err)
	}
	at, _, err := store.Position(0)
	if err != nil {
		t.Fatal(err)
	}
	log := Log{TopicID: id, Generation: 1, End: 2, Began: produced}
	if why := log.Stale(at); why != "" {
		t.Error(why)
	}
	if why := (Log{TopicID: id, Generation: 2, End: 2, Began: cut}).Stale(at); why == "" {
		t.Error("the store is taken for one of the changelog after a rescale")
	}
}
