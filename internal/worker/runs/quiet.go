package runs

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

const (
	// quietTime is for how long the changelog has a trace of each end: so long Kafka keeps a tombstone by default.
	quietTime = 24 * time.Hour
	// quietSearch bounds the search for such a trace.
	quietSearch = 2 * time.Second
)

// isQuiet reports whether the whole changelog was read, and has no trace of a run that has ended. A worker vouches only for the time since its start,
// so without this a second worker or a restart would give a new application a gap.
func (h *History) isQuiet(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, quietSearch)
	defer cancel()
	_, partitions, err := h.Cluster.Topic(ctx, h.Changelog)
	if err != nil || !h.FirstGeneration { // A later generation has no tombstones of the one before.
		return false
	}
	for p := range partitions {
		found, err := h.Cluster.Search(ctx, cluster.Search{Topic: h.Changelog, Partition: p, Oldest: true, Limit: 1, Selects: isOfEnd})
		if err != nil || len(found.Records) > 0 {
			return false
		}
	}
	return true
}

func isOfEnd(r *kgo.Record) bool {
	row, err := changelog.Decode(r)
	if err != nil {
		return true
	}
	_, name, err := state.ParseValueKey(row.Key)
	return err == nil && name == "ended"
}
