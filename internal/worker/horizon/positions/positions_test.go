package positions

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestATimeHasNoSign(t *testing.T) {
	if text := TimeText(-5); strings.Contains(text, "-") || ParseTime(text, 0) != -5 {
		t.Errorf("it is written as %s", text)
	}
}

func TestAnOffsetIsAssumedUnlessTheOwnerTellsIt(t *testing.T) {
	tp, by := module.TopicPartition{Topic: "mailbox"}, Measure(" processed")
	for m, want := range map[transaction.Metadata]int64{{}: 5, {Reading: "9t"}: 9, {Reading: "9" + NameOf(tp, by) + "7"}: 7, {Guess: true}: NothingYet} {
		m.Transaction, m.Producer = "w/1", "p"
		offsets := map[module.TopicPartition]cluster.Offset{tp: {At: 5, Metadata: m.String()}}
		if got := Parse(Group{Mailbox: "mailbox", Partitions: 1}, []module.TopicPartition{tp}, offsets)[tp].OffsetBy(by, tp); got != want {
			t.Errorf("%s gives %d, want %d", m, got, want)
		}
	}
}
