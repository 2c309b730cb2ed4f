package commit

import (
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func TestRecordsOfRowsTakeTheSpareMemoryOnce(t *testing.T) {
	spare, now := make([]kgo.Record, 2), time.UnixMilli(1000)
	c := &Committer{Senders: &Senders{topics: &Topics{Changelog: "log"}}, spare: spare[:0]}
	tx := &Transaction{Parts: []Part{
		{Partition: 3, Rows: []state.Row{{Key: []byte("a"), Value: []byte("1")}}},
		{Partition: 5, Rows: []state.Row{{Key: []byte("b")}}},
	}}
	want := []kgo.Record{
		{Topic: "log", Partition: 3, Key: []byte("a"), Value: []byte("1"), Timestamp: now},
		{Topic: "log", Partition: 5, Key: []byte("b"), Timestamp: now},
	}
	first := c.recordsOfRows(tx, now)
	if !reflect.DeepEqual(first, want) {
		t.Fatalf("the records are %v, want %v", first, want)
	}
	if &first[0] != &spare[0] {
		t.Error("the spare memory is not used")
	}
	if afterFailure := c.recordsOfRows(tx, now); &afterFailure[0] == &first[0] {
		t.Error("records that the client may still hold are overwritten")
	}
}
