package rescale

import (
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The key of Redpanda's fence is the batch type and the producer id in little-endian order.
func TestTheFenceOfRedpandaIsNoCommitMarker(t *testing.T) {
	control := kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Control: true})
	if isCommit(&kgo.Record{Attrs: control, Key: binary.LittleEndian.AppendUint64([]byte{10}, 1<<16)}) {
		t.Error("a fence is taken for a commit marker")
	}
	if !isCommit(&kgo.Record{Attrs: control, Key: []byte{0, 0, 0, 1}}) {
		t.Error("a commit marker is not recognized")
	}
}
