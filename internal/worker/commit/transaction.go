package commit

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/recorder"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
)

// Transaction is everything that the loop has collected between two cuts. From the call of Commit until its return, the loop must not change it.
//
// A commit has four phases: produce (rows, Records, Recorded), offsets, end, and store. Each field says where it belongs in that order.
type Transaction struct {
	// ID is written beside the offsets, BEFORE the end. If the answer to EndTxn is lost, the ID in the group's offsets proves the commit.
	ID string
	// CutAt is the time of the cut. It is written to the store with the rows, AFTER the end.
	CutAt time.Time
	// Token is that of the member that owned the partitions at the cut. It is compared with the member's present token BEFORE each attempt to
	// commit the offsets, so a worker that has lost its partitions meanwhile commits nothing.
	Token string
	// Parts has the rows and offsets of each partition that the transaction changes. Part says when they are written.
	Parts []Part
	// Records go to the mailbox, to egresses, to the dead-letter topic and to the audit topic. They must be acknowledged BEFORE the offsets are
	// sent. The loop may read their topics while they are committed.
	Records []*kgo.Record
	// Letters are the dead letters among Records, and are not written a second time. They have their offsets AFTER the commit.
	Letters []*kgo.Record
	// Barriers are those of take-overs; AddBarrier adds their rows to Parts. AFTER the end, each barrier is told the offsets of its rows.
	Barriers []*takeover.Barrier
	// Recorded has the recorded calls, and must not be nil. They are produced AFTER Records, and must be acknowledged BEFORE the offsets too.
	Recorded *recorder.Pages
	// Audited says that Records has an audit record. It is read only AFTER a time-out, to refuse the next change of an operator.
	Audited bool

	pages []*kgo.Record // Recorded as records
}

// Part is what a transaction does to one partition of the application.
type Part struct {
	Partition int32
	// Rows must be acknowledged by the changelog BEFORE the offsets are sent. They are written to the store only AFTER the end.
	Rows []state.Row
	// Offsets are the new group offsets of the partition's sources, at least one. They are sent AFTER all records are acknowledged, and BEFORE
	// the end. Only Topic, Partition and Offset need to be set.
	Offsets []transaction.Offset
	// RecordingRun names the run of the recording. It is written beside the offsets.
	RecordingRun string
	// Restoring says that the part is a barrier of a take-over. Its offsets are marked as guesses, and its rows are not written to the store,
	// because the replay of the changelog brings them there in their order.
	Restoring bool

	lastOffset  int64 // the changelog offset of the last row, once that is acknowledged
	leaderEpoch int32 // the leader epoch of the changelog partition, as the producer knew it then
}

// AddBarrier adds a barrier with its rows and offsets. It must be called AFTER ID and CutAt are set.
func (tx *Transaction) AddBarrier(b *takeover.Barrier, worker string) {
	tx.Barriers = append(tx.Barriers, b)
	for _, id := range b.Partitions() {
		part := Part{Partition: id, Rows: b.Rows(id, tx.ID, worker, tx.CutAt), RecordingRun: b.Last(id).Run, Restoring: true}
		for _, o := range b.Offsets(id) {
			part.Offsets = append(part.Offsets, transaction.Offset{Topic: o.Topic, Partition: o.Partition, Offset: o.At})
		}
		tx.Parts = append(tx.Parts, part)
	}
}

// acknowledgeBarriers tells each barrier the changelog offsets of its rows.
func (tx *Transaction) acknowledgeBarriers() {
	for _, b := range tx.Barriers {
		for i := range tx.Parts {
			if part := &tx.Parts[i]; part.Restoring && slices.Contains(b.Partitions(), part.Partition) {
				b.Acknowledged(part.Partition, part.lastOffset)
			}
		}
	}
}
