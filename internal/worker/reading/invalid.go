package reading

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// invalid applies the ingress' policy to a record that cannot become a message. It returns the dead-letter record,
// nil for a record to be skipped.
func (r *reader) invalid(f *Feed, record *kgo.Record, err error) *kgo.Record {
	why := &ingress.Invalid{Reason: ingress.Undecodable, Detail: err}
	errors.As(err, &why)
	rs, named := r.readers, *record
	named.Topic = r.cluster.SourceName(record.Topic) // topics of several clusters may have one name
	record = &named
	rs.Invalid.WithLabelValues(record.Topic, why.Reason, f.invalid.Type).Inc()
	rs.Log.Log(rs.ctx, f.invalid.LogLevel, "invalid record", "topic", record.Topic, "partition", record.Partition, "offset", record.Offset,
		"reason", why.Reason, "error", why, "handling", f.invalid.Type)
	if why.Stack != nil {
		rs.Log.Error("the program's route of an ingress panicked",
			"topic", record.Topic, "partition", record.Partition, "offset", record.Offset, "stack", string(why.Stack))
	}
	switch f.invalid.Type {
	case module.InvalidSkip:
		return nil
	case module.InvalidFail:
		rs.Post(func() {
			rs.Fail(fmt.Errorf("record %s partition %d offset %d: %w: fix the producer, or set invalidRecordHandling to skip or dead-letter",
				record.Topic, record.Partition, record.Offset, why))
		})
	}
	return rs.DeadLetters.OfRecord(record, why, deadletter.Identity(f.topicID, record.LeaderEpoch)...)
}
