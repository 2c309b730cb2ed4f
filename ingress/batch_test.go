package ingress

import (
	"math/rand/v2"
	"slices"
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

// What lies at an offset of a simulated log. Fetches show nothing of the last two.
const (
	valid = iota
	invalid
	skipped
	marker
	aborted
	compacted
)

// gapAt gives an offset to a decoder. The result is its gap, or -1 if it became no message.
func gapAt(t *testing.T, d *Decoder, kind, offset int) int {
	t.Helper()
	r := &kgo.Record{Topic: "names", Offset: int64(offset)}
	if kind == marker {
		d.Pass(r)
	}
	if kind >= marker {
		return -1
	}
	r.Value = [][]byte{valid: []byte("v"), invalid: make([]byte, 1000), skipped: nil}[kind]
	got, err := d.Decode(r)
	if (err != nil) != (kind == invalid) {
		t.Fatalf("offset %d: %v", offset, err)
	}
	if kind != valid {
		return -1
	}
	gap, _ := strconv.Atoi(batchHeader(got[0], protocol.GapKey))
	return gap
}

// A changingLog grows and is compacted. Any record that was read from it may be a dead letter.
type changingLog struct {
	random *rand.Rand
	kinds  []int
	read   map[int]bool
}

// readSome is one reader, which begins anywhere, and is sometimes set back.
func (l *changingLog) readSome(t *testing.T) {
	t.Helper()
	d, offset := batchDecoder(greeter), l.random.IntN(len(l.kinds)+1)
	for range 100 {
		for len(l.kinds) < offset+5 {
			l.kinds = append(l.kinds, l.random.IntN(aborted+1))
		}
		if l.random.IntN(3) == 0 {
			l.kinds[l.random.IntN(len(l.kinds))] = compacted
		}
		d.LogEndsAt(int64(len(l.kinds)))
		for at := offset - gapAt(t, d, l.kinds[offset], offset); at < offset; at++ {
			if l.read[at] || l.kinds[at] < skipped {
				t.Fatalf("the gap of offset %d covers offset %d", offset, at)
			}
		}
		l.read[offset] = l.read[offset] || l.kinds[offset] < skipped
		offset++
		if l.random.IntN(30) == 0 {
			offset = max(offset-l.random.IntN(15), 0)
		}
	}
}

func TestAGapNeverCoversARecordThatCanBeReplayed(t *testing.T) {
	l := changingLog{random: rand.New(rand.NewPCG(1, 0))}
	for range 200 {
		l.kinds, l.read = nil, map[int]bool{}
		for range 4 {
			l.readSome(t)
		}
	}
}

// Otherwise a database would keep a range for each transaction.
func TestAGapGoesOverWhatNobodyCanHaveRead(t *testing.T) {
	d := batchDecoder(greeter)
	d.LogEndsAt(7)
	var gaps []int
	for offset, kind := range []int{valid, marker, skipped, valid, compacted, marker, valid, aborted, marker, compacted, valid} {
		if gap := gapAt(t, d, kind, offset); gap >= 0 {
			gaps = append(gaps, gap)
		}
		d.LogEndsAt(100)
	}
	if want := []int{0, 2, 1, 3}; !slices.Equal(gaps, want) {
		t.Errorf("the gaps are %v, want %v", gaps, want)
	}
}
