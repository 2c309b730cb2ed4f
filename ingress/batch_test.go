package ingress

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// batchDecoder gives greeter batches. It skips tombstones, and refuses large records.
func batchDecoder(targets ...protocol.TypeName) *Decoder {
	d := decoder(1000, targets...)
	d.topic.ForwardHeaders, d.topic.Tombstones = true, module.TombstonesSkip
	d.topic.Batches = map[protocol.TypeName]module.Batch{greeter: {Size: 10}}
	d.ReadPartition("app/in:names", [16]byte{1}, 3)
	return d
}

func batchHeader(e protocol.Envelope, key string) string {
	_, argument, _ := protocol.ParseInvocation(e.Invocation)
	return string(protocol.MetadataValue(argument, key))
}

func TestABatchAndAKeyedFunctionShareATopic(t *testing.T) {
	d, r := batchDecoder(greeter, counter), record([]byte("bob"), []byte("hello"))
	r.LeaderEpoch = 12
	got, err := d.Decode(r)
	if err != nil || got[0].Target.ID != protocol.PartitionID("app/in:names", [16]byte{1}, 3) || got[1].Target.ID != "bob" {
		t.Fatal(got, err)
	}
	for key, want := range map[string]string{
		protocol.RecordKey: "bob", protocol.SourceKey: "app/in:names", protocol.TopicIDKey: "AQAAAAAAAAAAAAAAAAAAAA", protocol.LeaderEpochKey: "12",
	} {
		if value := batchHeader(got[0], key); value != want {
			t.Errorf("%s is %q, want %q", key, value, want)
		}
	}
	if _, err := d.Decode(record(nil, []byte("hello"))); err == nil || !strings.Contains(err.Error(), "batches") {
		t.Errorf("a record without a key: %v", err)
	}
}

// Readers begin anywhere, and are set back.
func TestAGapNeverCoversARecordThatCanBeReplayed(t *testing.T) {
	const valid, invalid, skipped, marker = 0, 1, 2, 3
	values := [][]byte{valid: []byte("v"), invalid: make([]byte, 1000), skipped: nil}
	for seed := range uint64(200) {
		random, d := rand.New(rand.NewPCG(seed, 0)), batchDecoder(greeter)
		kinds := make([]int, 200)
		for i := range kinds {
			kinds[i] = random.IntN(marker + 1)
		}
		steady := false // the record before the gap was read in this run
		for offset := random.IntN(20); offset < len(kinds); offset++ {
			if random.IntN(30) == 0 {
				offset, steady = max(offset-random.IntN(15), 0), false
			}
			if kinds[offset] == marker {
				continue
			}
			got, err := d.Decode(&kgo.Record{Topic: "names", Offset: int64(offset), Value: values[kinds[offset]]})
			if (err != nil) != (kinds[offset] == invalid) {
				t.Fatalf("seed %d, offset %d: %v", seed, offset, err)
			}
			empty := 0
			for empty < offset && kinds[offset-empty-1] >= skipped {
				empty++
			}
			gap := empty
			if kinds[offset] == valid {
				gap, _ = strconv.Atoi(batchHeader(got[0], protocol.GapKey))
			}
			if gap > empty || steady && gap != empty {
				t.Fatalf("seed %d: offset %d has the gap %d behind %d empty offsets", seed, offset, gap, empty)
			}
			steady = steady || kinds[offset] < skipped
		}
	}
}
