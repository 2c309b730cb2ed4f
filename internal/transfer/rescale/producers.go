package rescale

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

// producers tell whose transactions a copy has something of. Each transaction has an epoch of its producer for itself, if the producer
// and the cluster speak the second transaction protocol. Then the marker that ends it has the next epoch already. The markers show which
// protocol a producer speaks. The version of the cluster does not: a worker that started before an upgrade continues with the old one.
type producers struct {
	last   map[int64]int16             // the epoch of a producer's last transaction that the copy has something of
	latest map[string]map[int32]writer // of each partition, by topic: who wrote the last record that is no marker
	same   map[int64]bool              // whether the marker of the last commit had the epoch of its records
	repeat bool                        // a producer uses an epoch for several transactions
}

type writer struct {
	id    int64
	epoch int16
}

func newProducers() producers {
	return producers{last: map[int64]int16{}, latest: map[string]map[int32]writer{}, same: map[int64]bool{}}
}

// judge finds out which producers use an epoch for several transactions.
func (k *producers) judge(r *kgo.Record) {
	latest := k.latest[r.Topic]
	if latest == nil {
		latest = map[int32]writer{}
		k.latest[r.Topic] = latest
	}
	if !r.Attrs.IsControl() {
		latest[r.Partition] = writer{r.ProducerID, r.ProducerEpoch}
		return
	}
	if before, known := latest[r.Partition]; known && before.id == r.ProducerID && isCommit(r) {
		k.same[r.ProducerID] = before.epoch == r.ProducerEpoch
	}
}

// isCommit tells the marker of a commit from that of an abort, which may have another epoch for other reasons. Its key has a version and
// the kind, of two bytes each.
func isCommit(marker *kgo.Record) bool {
	return kafka.IsMarker(marker) && binary.BigEndian.Uint16(marker.Key[2:]) == 1
}

// distinct tells whether the transactions of all records can be told apart.
func (k *producers) distinct(records map[int32][]*kgo.Record) bool {
	for _, some := range records {
		for _, r := range some {
			same, known := k.same[r.ProducerID]
			k.repeat = k.repeat || same
			if r.ProducerID >= 0 && (same || !known) {
				return false
			}
		}
	}
	return true
}

// include notes that the copy has something of a record's transaction. It reports false if that was known.
func (k *producers) include(r *kgo.Record) bool {
	if k.included(r) {
		return false
	}
	k.last[r.ProducerID] = r.ProducerEpoch
	return true
}

func (k *producers) included(r *kgo.Record) bool {
	epoch, known := k.last[r.ProducerID]
	return r.ProducerID < 0 || known && r.ProducerEpoch <= epoch // without a producer id there is no transaction
}
