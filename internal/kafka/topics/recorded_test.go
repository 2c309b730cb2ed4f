package topics_test

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// With the single copy that brokers make by default, the loss of one broker would hold up transactions that the changelog could take.
func TestRecordedCallsHaveAsManyCopiesAsTheChangelog(t *testing.T) {
	p := topics.Plan{ApplicationID: "app", Partitions: 2, Topics: []topics.Topic{{Role: topics.RoleChangelog, Replication: 3, Exists: true}}}
	if got := p.RecordedCalls(&module.Recording{}).Replication; got != 3 {
		t.Errorf("the topic gets the replication factor %d", got)
	}
}
