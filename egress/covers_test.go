package egress

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAVerdictCoversOnlyRecordsThatWouldPassTheCheck(t *testing.T) {
	c := NewCatalog(Options{})
	c.Learn("out", Facts{Partitions: 3, MaxMessageBytes: 1000, KeyRequired: true}, start)
	usual := &kgo.Record{Topic: "out", Key: []byte("k"), Value: []byte("v")}
	verdict := c.Check(usual, start)
	if !verdict.Covers(usual) {
		t.Fatal("a small record needs a check of its own")
	}
	others := []*kgo.Record{{Topic: "other", Key: []byte("k")}, {Topic: "out"}}
	for size := range 1100 {
		for _, terms := range []*Terms{{MaxRequestSize: 500}, {MaxRequestSize: 5000, Strict: true}} {
			others = append(others, &kgo.Record{Topic: "out", Key: []byte("k"), Value: make([]byte, size), Context: terms})
		}
	}
	for _, r := range others {
		if verdict.Covers(r) && c.Check(r, start).Outcome != OK {
			t.Fatalf("covered: %d bytes for topic %s with key %q", len(r.Value), r.Topic, r.Key)
		}
	}
	refused := &kgo.Record{Topic: "out", Key: []byte("k"), Value: []byte("invalid")}
	c.Refuse(refused, kerr.InvalidRecord, start)
	if again := c.Check(usual, start); again.Outcome != OK || again.Covers(refused) {
		t.Errorf("a record that the broker has refused is covered by %+v", again)
	}
}
