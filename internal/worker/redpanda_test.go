package worker

import (
	"fmt"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestOnRedpandaTheOffsetsOfTwoTransactionsAreNeverPending(t *testing.T) {
	t.Parallel()
	for cluster, want := range map[string]int{"redpanda.1": 1, "kafka": 2} {
		virtual.Subtest(t, cluster, func(t *testing.T) {
			l := newLab(t, setting{partitions: 1, version: "v3.9", broker: []kfake.Opt{kfake.ClusterID(cluster)}}, echo)
			var mu sync.Mutex
			ids := map[string]bool{}
			l.cluster.ControlKey(kmsg.TxnOffsetCommit.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				mu.Lock()
				defer mu.Unlock()
				ids[r.(*kmsg.TxnOffsetCommitRequest).TransactionalID] = true
				return nil, nil, false
			})
			l.up()
			var outputs []string
			for i := range 3 {
				l.put("in", 0, "X", "r")
				outputs = append(outputs, fmt.Sprintf("%d:r", i+1))
				l.expect("X", outputs...)
			}
			mu.Lock()
			defer mu.Unlock()
			if len(ids) != want {
				t.Errorf("offsets were committed under %v, want %d ids", ids, want)
			}
		})
	}
}
