package takeover

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A partition that a topic gets later is read from its first record, also where reading began at the topic's end: what is in it
// came after that.
func TestANewPartitionIsReadFromItsFirstRecord(t *testing.T) {
	virtual.Test(t, testANewPartitionIsReadFromItsFirstRecord)
}

func testANewPartitionIsReadFromItsFirstRecord(t *testing.T) {
	l := newLab(t)
	l.put(3)
	w := l.start(reader("a", module.StartLatest))
	w.mustTakeOver()
	has := w.env.Sources.Of(0)
	if _, err := l.admin.CreatePartitions(t.Context(), 2, "in"); err != nil {
		t.Fatal(err)
	}
	client, err := l.settings.Open(kgo.RecordPartitioner(kgo.ManualPartitioner())) // the other one does not know the partition yet
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Partition: 2, Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := w.env.Sources.Look(t.Context()); err != nil {
		t.Fatal(err)
	}

	growth := w.env.Growth(t.Context(), nil, nil)
	if found, err := growth.Add(0, has); err != nil || !found {
		t.Fatalf("found %v, %v", found, err)
	}
	if found, err := growth.Add(0, w.env.Sources.Of(0)); err != nil || found {
		t.Errorf("of a partition that reads all its sources it found something: %v, %v", found, err)
	}
	if err := growth.Find(); err != nil {
		t.Fatal(err)
	}
	fresh := sources.Source{Topic: "in", Partition: 2, Owner: 0}
	if got := growth.SourcesOf(0); !slices.Equal(got, []sources.Source{fresh}) {
		t.Fatalf("the new sources are %v", got)
	}
	if p, err := growth.Progress(fresh); err != nil || p.Position != 0 {
		t.Errorf("it is read from %d (%v), want 0", p.Position, err)
	}
}
