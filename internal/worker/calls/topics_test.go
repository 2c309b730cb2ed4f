package calls

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// waits is a context that tells when somebody begins to wait beside it.
type waits struct {
	context.Context
	told func()
}

func (w waits) Done() <-chan struct{} {
	w.told()
	return w.Context.Done()
}

// However many calls want to know of a topic at once, the cluster is asked as often as by one.
func TestATopicIsLookedUpOnceForAllWhoAsk(t *testing.T) {
	virtual.Test(t, testATopicIsLookedUpOnceForAllWhoAsk)
}

func testATopicIsLookedUpOnceForAllWhoAsk(t *testing.T) {
	brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "one", "many"))
	if err != nil {
		t.Fatal(err)
	}
	defer brokers.Close()
	client, err := virtual.NewClient(kgo.SeedBrokers(brokers.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	catalog := egress.NewCatalog(egress.Options{})
	topics := NewTopics(cluster.New(client), catalog, false)
	learn := func(topic string, calls int) (requests int64) {
		var asked atomic.Int64
		all := make(chan struct{}) // closed when all ask
		defer brokers.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Observe: true, Count: -1, When: func(r kmsg.Request) bool {
			if slices.ContainsFunc(r.(*kmsg.MetadataRequest).Topics, func(t kmsg.MetadataRequestTopic) bool { return t.Topic != nil && *t.Topic == topic }) {
				asked.Add(1)
				<-all
			}
			return false
		}}).Remove()
		var asking, learning sync.WaitGroup
		asking.Add(calls)
		for range calls {
			learning.Go(func() {
				if err := topics.Learn(waits{t.Context(), sync.OnceFunc(asking.Done)}, topic); err != nil {
					t.Error(err)
				}
			})
		}
		asking.Wait()
		close(all)
		learning.Wait()
		if verdict := catalog.Check(&kgo.Record{Topic: topic}, time.Now()); verdict.Outcome != egress.OK || verdict.Partitions != 2 {
			t.Errorf("the catalog knows %+v of topic %s", verdict, topic)
		}
		return asked.Load()
	}
	if one, many := learn("one", 1), learn("many", 50); one == 0 || many != one {
		t.Errorf("the cluster is asked %d times for one call and %d times for 50", one, many)
	}
}
