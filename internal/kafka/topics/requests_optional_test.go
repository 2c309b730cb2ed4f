package topics

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// Without DeleteRecords the mailbox keeps what is done, and a worker says so each minute. That is no reason not to start.
func TestAWorkerStartsOnBrokersThatDeleteNoRecords(t *testing.T) {
	virtual.Test(t, testAWorkerStartsOnBrokersThatDeleteNoRecords)
}

func testAWorkerStartsOnBrokersThatDeleteNoRecords(t *testing.T) {
	for _, c := range []struct {
		lacks  kmsg.Key
		starts bool
	}{{kmsg.DeleteRecords, true}, {kmsg.DescribeConfigs, false}} {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(c.lacks.Int16(), -1)
		cluster, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.MaxVersions(versions))
		if err != nil {
			t.Fatal(err)
		}
		defer cluster.Close()
		client, err := virtual.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := CheckRequests(context.Background(), client); (err == nil) != c.starts {
			t.Errorf("brokers without %s: %v", c.lacks.Name(), err)
		}
	}
}

// A start must not wait for a machine that is gone while the other brokers can tell.
func TestABrokerThatIsAwayDoesNotHoldUpTheCheckOfRequests(t *testing.T) {
	virtual.Test(t, testABrokerThatIsAwayDoesNotHoldUpTheCheckOfRequests)
}

func testABrokerThatIsAwayDoesNotHoldUpTheCheckOfRequests(t *testing.T) {
	cluster, err := virtual.NewCluster(kfake.NumBrokers(2))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	addresses := cluster.ListenAddrs()
	client, err := virtual.NewClient(kgo.SeedBrokers(addresses[0]), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == addresses[1] {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return memnet.Dial(ctx, network, address)
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 3*requestsTimeout)
	defer cancel()
	began := time.Now()
	if err := CheckRequests(ctx, client); err != nil || ctx.Err() != nil {
		t.Errorf("after %s: %v", time.Since(began), err)
	}
}
