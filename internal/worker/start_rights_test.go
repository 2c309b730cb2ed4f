package worker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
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

func TestWorkersWaitForABrokerThatLimitsConnections(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{partitions: 3, change: func(c *Config) {
			c.ClientOptions = append(c.ClientOptions, kgo.SASL(plain.Auth{User: "worker", Pass: "secret"}.AsMechanism()))
		}}, echo)
		virtual.LimitLogins(l.cluster, 4)
		all := []*lab{l, l.beside("w2"), l.beside("w3")}
		for _, one := range all {
			one.start()
		}
		l.put("in", 0, "K", "r")
		for _, one := range all {
			if !wait.Every(time.Second, 5*time.Minute, func() bool { return len(one.ended) > 0 || one.worker.Ready() == nil && len(l.outputs()) > 0 }) {
				t.Fatalf("%s does not work: %v", one.name, one.worker.Ready())
			}
			if len(one.ended) > 0 {
				t.Fatalf("%s has ended: %v", one.name, one.over())
			}
		}
		l.expect("K", "1:r")
	})
}

func TestADeniedInternalTopicIsNotAskedForAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		internal := []string{topics.OffsetsTopic, topics.TransactionsTopic}
		l := newLab(t, setting{partitions: 1, topics: internal}, echo)
		var faults []kfake.Fault
		for _, topic := range internal {
			faults = append(faults, kfake.Fault{
				Keys: []kmsg.Key{kmsg.Metadata}, Topic: topic, Err: kerr.TopicAuthorizationFailed, Count: -1,
				When: func(r kmsg.Request) bool { return r.(*kmsg.MetadataRequest).Topics != nil }, // a list of all topics is no denial
			})
		}
		denied := l.cluster.Fault(faults...)
		l.up()
		before := denied.Hits()
		for i := range 8 {
			l.put("in", 0, fmt.Sprint(i), "r")
			l.expect(fmt.Sprint(i), "1:r")
			time.Sleep(6 * time.Second)
		}
		if all := denied.Hits(); all == 0 || all-before > 2 {
			t.Errorf("%d denials, of which %d were at the start", all, before)
		}
	})
}
