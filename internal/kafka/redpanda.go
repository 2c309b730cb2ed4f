package kafka

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// RedpandaMark begins the id of a Redpanda cluster, and the names of topic settings that only Redpanda has.
const RedpandaMark = "redpanda."

// IsRedpanda reports whether a cluster id is that of a Redpanda cluster.
func IsRedpanda(clusterID string) bool { return strings.HasPrefix(clusterID, RedpandaMark) }

// redpandaFetchWait replaces fetchWait on Redpanda. Redpanda wakes a fetch when the high watermark moves. The last stable offset
// moves a moment later, so a read_committed reader can miss a commit until its fetch is over.
const redpandaFetchWait = 50 * time.Millisecond

// ForCluster returns the settings with the defaults that suit a cluster. Properties still win over the defaults.
func (s Settings) ForCluster(clusterID string) Settings {
	if IsRedpanda(clusterID) {
		s.opts = slices.Concat([]kgo.Opt{kgo.FetchMaxWait(redpandaFetchWait)}, s.opts)
	}
	return s
}

// IsMarker reports whether a record ends a transaction. Redpanda also begins each transaction with a
// control record, the fence, whose key is longer than a marker's version and type.
func IsMarker(r *kgo.Record) bool { return r.Attrs.IsControl() && len(r.Key) == 4 }
