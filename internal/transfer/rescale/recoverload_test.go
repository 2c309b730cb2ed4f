package rescale

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func TestTheLastTransactionOfTheOffsetsShowsACurrentCopy(t *testing.T) {
	store, err := state.Open(state.Options{Dir: "state", FS: vfs.NewMem(), ApplicationID: "app"})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	row := state.Row{Key: state.ProgressKey("in", 0), Value: state.AppendProgress(nil, state.Progress{Transaction: "w/a/10"})}
	if err := store.Apply([]state.Change{{Rows: []state.Row{row}}}); err != nil {
		t.Fatal(err)
	}
	offset := func(topic, id string) kadm.OffsetResponse {
		return kadm.OffsetResponse{Offset: kadm.Offset{Topic: topic, Metadata: transaction.Metadata{Transaction: id, Producer: "p"}.String()}}
	}
	for quiet, want := range map[string]string{"w/a/9": CopyCurrent, "w/a/11": CopyUnknown, "other/b/1": CopyUnknown} {
		c := Copy{State: CopyUnknown}
		if err := new(recovery).judge(store, &c, []kadm.OffsetResponse{offset("in", "w/a/10"), offset("quiet", quiet)}); err != nil {
			t.Fatal(err)
		}
		if c.State != want {
			t.Errorf("beside an offset of %s the copy is %s, want %s", quiet, c.State, want)
		}
	}
}
