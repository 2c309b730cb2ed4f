package takeover

import (
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Last names the transaction that had changed a partition last before the take-over, with its run of recording. Barriers apply no calls, so they
// pass the run on: a worker that dies while it takes over leaves no gap. What the group does not tell is empty, which counts as a gap.
func (t *Takeover) Last(id int32) recording.Stamp {
	return transaction.StampOf(t.offsets[module.TopicPartition{Topic: t.mailbox(), Partition: id}].Metadata)
}
