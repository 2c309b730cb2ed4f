package worker

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The figures are those of docs/operate/kafka.md.
func TestAWorkerWithoutTimersAsksLittleBesideItsCommits(t *testing.T) {
	const seconds, perSecond = 20, 10
	for interval, most := range map[string]struct{ commits, lookupsEach int64 }{
		"0s": {seconds * perSecond, 1},
		"2s": {seconds/2 + 1, 4}, // a transactional id that rests also looks for the marker of its offsets
	} {
		virtual.Subtest(t, "commitInterval "+interval, func(t *testing.T) {
			l := newLab(t, setting{partitions: 1, module: replaced("  id: app\n", "  id: app\n  commitInterval: "+interval+"\n")}, echo)
			l.change = func(c *Config) { c.ClientOptions = virtual.ClientOptions() } // the lab's clients would cache metadata for less long
			l.up()
			l.slowestCommit(2)
			var commits, lookups atomic.Int64
			l.cluster.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
				switch r.(type) {
				case *kmsg.EndTxnRequest:
					commits.Add(1)
				case *kmsg.MetadataRequest, *kmsg.ListOffsetsRequest, *kmsg.DescribeProducersRequest:
					lookups.Add(1)
				}
				return nil, nil, false
			})
			for range seconds * perSecond {
				l.put("in", 0, "K", "a")
				time.Sleep(time.Second / perSecond)
			}
			t.Logf("%d commits and %d lookups in %d s", commits.Load(), lookups.Load(), seconds)
			if n := commits.Load(); n == 0 || n > most.commits || lookups.Load() > 4*seconds+n*most.lookupsEach {
				t.Errorf("want at most %d commits, %d lookups for each, and four more a second", most.commits, most.lookupsEach)
			}
		})
	}
}
