package worker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A right is missing at each step of a start. The worker refuses for as long as it has never run, also on the folder of a refused start.
func TestOnlyAWorkerThatHasRunWaitsForARight(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]kfake.Fault{
		"the ingress":          {Keys: []kmsg.Key{kmsg.Metadata}, Topic: "in", Err: kerr.TopicAuthorizationFailed},
		"settings of topics":   {Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed},
		"trying a transaction": {Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.TransactionalIDAuthorizationFailed},
		"checking the name":    {Keys: []kmsg.Key{kmsg.DescribeGroups}, Err: kerr.GroupAuthorizationFailed},
		"opening a producer":   {Keys: []kmsg.Key{kmsg.InitProducerID}, TxnID: "app-w1-1", Err: kerr.TransactionalIDAuthorizationFailed},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newLab(t, setting{partitions: 1}, echo)
			denied := l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, TxnID: "app-w1-0", Err: kerr.TransactionalIDAuthorizationFailed, Count: -1})
			l.refused("app-w1-0")
			denied.Remove()
			fault.Count = -1
			denied = l.cluster.Fault(fault)
			l.refused(fault.Err.Message)
			denied.Remove()
			l.served(1)

			denied = l.cluster.Fault(fault)
			l.start()
			time.Sleep(20 * time.Second)
			l.until("it names the right", func() bool { return strings.Contains(fmt.Sprint(l.worker.Ready()), fault.Err.Message) })
			denied.Remove()
			l.put("in", 0, "K", "r1")
			l.expect("K", "1:r0", "2:r1")
			l.recovers()
		})
	}
}
