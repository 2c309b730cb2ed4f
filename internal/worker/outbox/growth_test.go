package outbox

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A topic gets more partitions. The producer may know of them minutes after the catalog, and would refuse their records until then.
func TestRecordsForNewPartitionsDoNotWaitForTheProducer(t *testing.T) {
	virtual.Test(t, testRecordsForNewPartitionsDoNotWaitForTheProducer)
}

func testRecordsForNewPartitionsDoNotWaitForTheProducer(t *testing.T) {
	s := newStrict(t)
	s.lane(t.Context(), 0, 1, []string{"before"})
	s.until(1)
	client, err := virtual.NewClient(kgo.SeedBrokers(s.cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	answers, err := kadm.NewClient(client).UpdatePartitions(t.Context(), 100, "out")
	if err = errors.Join(err, answers.Error()); err != nil {
		t.Fatal(err)
	}
	s.target.catalog.Learn("out", egress.Facts{Partitions: 100, MaxMessageBytes: 1 << 20}, time.Now())
	s.lane(t.Context(), 1, 10, []string{"behind"})
	if refused := s.until(2); len(refused) > 0 {
		t.Errorf("%v are refused", refused)
	}
}
