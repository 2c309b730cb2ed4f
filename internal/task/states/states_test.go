package states

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memstore"
)

// world is a Backend with its store, and one address that is called.
type world struct {
	*Backend
	store memstore.Store
	now   time.Time
	need  Need
	to    protocol.Address
	batch *Batch
}

const entryLife = 20 * time.Second

func newWorld() *world {
	w := &world{now: time.Unix(1000, 0), need: Need{ByClock: true}, to: address("f/a")}
	need := func(protocol.Address, bool) Need { return w.need }
	w.Backend = New(&rows.Overlay{Store: &w.store}, &Limits{Swept: 256, SweptEntries: 256}, Config{Registry: NewRegistry(), Need: need})
	return w
}

// newMapWorld declares the map m and the value s, which both expire.
func newMapWorld() *world {
	w := newWorld()
	w.Registry.Declare(w.to.Type, []protocol.StateSpec{
		{Name: "m", Type: mapstate.Type("text", "t/text"), Mode: protocol.ExpireAfterWrite, ExpireAfter: entryLife},
		{Name: "s", Type: "t/long", Mode: protocol.ExpireAfterWrite, ExpireAfter: entryLife},
	})
	return w
}

func (w *world) commit() {
	w.Cut()
	w.store.Apply(w.rows.Cut())
	w.Committed()
	w.rows.Committed()
}

// call returns the batch that is in flight, or a new one.
func (w *world) call() *Batch {
	if w.batch == nil {
		w.batch = &Batch{Target: w.to, Started: w.now, Inputs: [][]byte{nil}, Expiry: ExpiryTime{ByClock: true}}
		w.Attach(w.batch, nil)
		must(0, w.batch.Complete(w.store.Get, w.now))
	}
	return w.batch
}

func (w *world) view(read mapstate.Read) mapstate.View {
	read.Map = "m"
	v, _ := w.call().ReadMap(read)
	return v
}

func (w *world) change(changes mapstate.Changes) {
	must(0, w.Apply(w.call(), []protocol.Mutation{{Name: "m"}}, map[int]*mapstate.Changes{0: &changes}, w.now))
	w.batch = nil
}

func TestWhatKeepsAnExpiredState(t *testing.T) {
	const before, after, none = 1_010_000, 1_030_000, math.MaxInt64
	for name, c := range map[string]struct {
		need Need
		kept [3]bool // from the sweep of values, from the sweep of maps, and from a call that writes nothing
	}{
		"the clock":           {Need{ByClock: true}, [3]bool{}},
		"a call by the clock": {Need{ByClock: true, InCall: true}, [3]bool{true, false, false}},
		"an idle address":     {Need{Settled: after, Parked: none, Queued: none}, [3]bool{}},
		"an unsettled lane":   {Need{Settled: before, Parked: none, Queued: none}, [3]bool{true, true, true}},
		"an earlier timer":    {Need{Settled: after, Parked: before, Queued: none}, [3]bool{true, true, true}},
		"a later timer":       {Need{Settled: after, Parked: after, Queued: none}, [3]bool{true, false, false}},
		"an earlier message":  {Need{Waiting: true, Settled: after, Parked: none, Queued: before}, [3]bool{true, true, true}},
		"a later message":     {Need{Waiting: true, Settled: after, Parked: none, Queued: after}, [3]bool{true, false, true}},
	} {
		w := newMapWorld()
		w.change(puts(0, 1))
		w.SetValue(w.to, "s", state.Value{Type: "t/long"}, w.now)
		w.commit()
		w.now, w.need = w.now.Add(time.Hour), c.need
		var kept [3]bool
		must(w.Sweep(w.now))
		_, kept[0], _ = w.Value(w.to, "s")
		search := w.SearchMaps(w.now, 100)
		search.Run()
		must(w.SweepMaps(search, w.now))
		_, kept[1], _ = w.Entry(w.to, "m", "n000000")
		must(0, w.Apply(w.call(), nil, nil, w.now))
		_, kept[2], _ = w.Value(w.to, "s")
		if kept != c.kept {
			t.Errorf("%s keeps %v, want %v", name, kept, c.kept)
		}
	}
}

func TestALongIDHasItsStoredStates(t *testing.T) {
	for _, size := range []int{keptID, keptID + 1} {
		w := newWorld()
		w.to.ID = strings.Repeat("x", size)
		w.Registry.Declare(w.to.Type, []protocol.StateSpec{
			{Name: "kept", Type: "t/long"}, {Name: "expired", Type: "t/long", Mode: protocol.ExpireAfterWrite, ExpireAfter: time.Hour},
		})
		w.SetValue(w.to, "kept", state.Value{Type: "t/long", Bytes: []byte("1")}, w.now)
		w.ImportValue(w.to, "expired", state.Value{Type: "t/long", Bytes: []byte("2")}, w.now.Add(-time.Millisecond))
		w.commit()
		if kept, expired := &w.call().states[0], &w.call().states[1]; !kept.present || string(kept.value.Bytes) != "1" || !expired.expired {
			t.Errorf("an id of %d bytes: its state is present: %t, the other has expired: %t", size, kept.present, expired.expired)
		}
	}
}

// An address is written type/id, all types are of one namespace.
func address(s string) protocol.Address {
	name, id, found := strings.Cut(s, "/")
	if !found {
		panic("an address is written type/id: " + s)
	}
	return protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: name}, ID: id}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
