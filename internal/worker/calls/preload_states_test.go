package calls

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestASlowDiskDoesNotMakeAFunctionSlow(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b := inProcess(t, testModule(), sleeps)
		b.task.Registry.Declare(functionAt("").Type, []protocol.StateSpec{{Name: "s", Type: "test/v"}})
		b.State = func(int32, []byte) ([]byte, error) {
			time.Sleep(2 * quickCall)
			return nil, nil
		}
		b.call(b.beginMany("a", 3)...)
		b.parts(3)
		if slowness := b.dispatcher.Endpoints()[0].Slowness; slowness != 0 {
			t.Errorf("the slowness is %d", slowness)
		}
	})
}

func TestABundleReadsItsStatesTogether(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		store, err := state.Open(state.Options{Dir: "state", FS: vfs.NewMem(), ApplicationID: "app"})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		var rows []state.Row
		for i := range 10 {
			id := fmt.Sprint("id-", i)
			rows = append(rows, state.Row{Key: state.ValueKey(functionAt(id), "s"), Value: state.AppendValue(nil, state.Value{Type: "test/v", Bytes: []byte(id)})})
		}
		if err := store.Apply([]state.Change{{Rows: rows}}); err != nil {
			t.Fatal(err)
		}
		b := inProcess(t, testModule(), func(_ context.Context, _ protocol.TypeName, request []byte) ([]byte, error) {
			if id := request[bytes.Index(request, []byte("id-")):][:4]; bytes.Count(request, id) != 2 {
				t.Errorf("%s is not given its state: %q", id, request)
			}
			return field(nil, 100, nil), nil
		})
		b.task.Registry.Declare(functionAt("").Type, []protocol.StateSpec{{Name: "absent", Type: "test/v"}, {Name: "s", Type: "test/v"}})
		alone := 0
		b.Store, b.State = store, func(p int32, key []byte) ([]byte, error) {
			alone++
			return store.GetCached(p, key)
		}
		b.call(b.beginMany("id-", len(rows))...)
		if b.parts(len(rows)); alone > 2 { // two keys may evict each other from the cache
			t.Errorf("%d states are read alone", alone)
		}
	})
}
