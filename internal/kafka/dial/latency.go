package dial

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// latencyCounts is how long the latency of a broker counts after its last answer. A broker that has
// left the cluster must not count for ever.
const latencyCounts = 30 * time.Second

// Latencies returns how long a lookup has lately taken at the quickest and at the slowest broker of a
// client's cluster. Silent brokers do not count. Both times are 0 if nothing was measured.
func Latencies(client *kgo.Client) (quickest, slowest time.Duration) {
	if d := dialerOf(client); d != nil {
		return d.brokers.latencies()
	}
	return 0, 0
}

func (b *Brokers) latencies() (quickest, slowest time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []time.Duration
	for _, one := range b.all {
		if !one.silent && time.Since(one.answered) < latencyCounts {
			all = append(all, one.latency)
		}
	}
	if len(all) == 0 {
		return 0, 0
	}
	return slices.Min(all), slices.Max(all)
}
