package recordsize

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	_ "github.com/statefun-kafka/statefun-kafka/test/harness/seed"
)

func TestSizeIsTheSizeOfABatchOfOne(t *testing.T) {
	empty := kmsg.NewRecordBatch()
	if got := len(empty.AppendTo(nil)); got != batchHead {
		t.Fatalf("an empty batch has %d bytes, not %d", got, batchHead)
	}
	rapid.Check(t, func(t *rapid.T) {
		bytes := func(name string) []byte {
			if rapid.Bool().Draw(t, name+" is null") {
				return nil
			}
			return make([]byte, rapid.SampledFrom([]int{0, 1, 63, 64, 8191, 8192, 100_000}).Draw(t, name))
		}
		r := &kgo.Record{Key: bytes("key"), Value: bytes("value")}
		wire := kmsg.NewRecord()
		wire.Key, wire.Value = r.Key, r.Value
		for range rapid.IntRange(0, 2).Draw(t, "headers") {
			h := kgo.RecordHeader{Key: strings.Repeat("h", rapid.IntRange(0, 100).Draw(t, "header")), Value: bytes("header value")}
			r.Headers = append(r.Headers, h)
			wire.Headers = append(wire.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
		}
		wire.Length = int32(len(wire.AppendTo(nil)) - 1) // the length itself took one byte as 0
		if got, want := Size(r), batchHead+len(wire.AppendTo(nil)); got != want {
			t.Fatalf("%d, want %d", got, want)
		}
	})
}
