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

// A right is missing at each step of a start: on a new folder, and after a kill.
func TestOnlyTheFirstStartEndsForAMissingRight(t *testing.T) {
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
			fault.Count = -1
			if name != "checking the name" { // a new folder is no copy of another, so its name is not checked
				denied := l.cluster.Fault(fault)
				l.refused(fault.Err.Message)
				denied.Remove()
			}
			l.up()
			l.put("in", 0, "K", "r0")
			l.expect("K", "1:r0")
			l.kill()

			denied := l.cluster.Fault(fault)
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
