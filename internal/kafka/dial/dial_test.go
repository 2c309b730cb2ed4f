package dial_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func brokers(t *testing.T, count int) []string {
	cluster, err := virtual.NewCluster(kfake.NumBrokers(count))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster.ListenAddrs()
}

func open(t *testing.T, seeds []string, network dial.Func) *kgo.Client {
	client, err := kgo.NewClient(dial.NewBrokers(seeds).Options(nil, virtual.ClientOptions(kgo.SeedBrokers(seeds...), dial.Over(network)))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// connected returns a client that has a connection to broker 0, and the lag of that broker.
func connected(t *testing.T, count int) (*kgo.Client, *memnet.Lag) {
	seeds := brokers(t, count)
	lag := &memnet.Lag{Address: seeds[0]}
	client := open(t, seeds, lag.Dial(memnet.Dial))
	if _, err := lookUp(t.Context(), client.Broker(0)); err != nil {
		t.Fatal(err)
	}
	return client, lag
}

func lookUp(ctx context.Context, at kmsg.Requestor) (time.Duration, error) {
	began := time.Now()
	_, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, at)
	return time.Since(began), err
}

func TestASilentBrokerIsPassedOverUntilItAnswers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		client, lag := connected(t, 3)
		lag.Set(memnet.Silent)
		for _, most := range []time.Duration{time.Second, time.Millisecond} {
			if took, err := lookUp(t.Context(), client.Broker(0)); took > most || !dial.TimedOut(err) || !strings.Contains(err.Error(), lag.Address) {
				t.Errorf("the silent broker took %v: %v", took, err)
			}
		}
		for range 30 {
			if took, err := lookUp(t.Context(), client); took > 2*time.Second || err != nil {
				t.Fatalf("any broker took %v: %v", took, err)
			}
		}
		lag.Set(0)
		if _, err := client.Broker(0).RetriableRequest(t.Context(), kmsg.NewPtrMetadataRequest()); err != nil {
			t.Errorf("the broker is back: %v", err)
		}
	})
}

func TestADialThatAFirewallDropsIsGivenUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		seeds := brokers(t, 2)
		client := open(t, seeds, func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == seeds[0] {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return memnet.Dial(ctx, network, address)
		})
		if took, err := lookUp(t.Context(), client.Broker(0)); took > 2*time.Second || !dial.TimedOut(err) {
			t.Errorf("the dial took %v: %v", took, err)
		}
	})
}

func TestNoBrokerIsSilentUnlessAnotherAnswersSooner(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		seeds := brokers(t, 2)
		first, second := &memnet.Lag{Address: seeds[0]}, &memnet.Lag{Address: seeds[1]}
		first.Set(5 * time.Second)
		second.Set(2 * time.Second)
		if _, err := lookUp(t.Context(), open(t, seeds, first.Dial(second.Dial(memnet.Dial))).Broker(0)); err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyLookupsAreGivenUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		client, lag := connected(t, 2)
		lag.Set(5 * time.Second)
		brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		lookUp(brief, client.Broker(0))
		if _, err := kmsg.NewPtrEndTxnRequest().RequestWith(t.Context(), client.Broker(0)); err != nil {
			t.Error(err)
		}
	})
}

func TestAbandonedLookupsDoNotPileUpAtASlowBroker(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		client, lag := connected(t, 2)
		lag.Set(2 * time.Second)
		for range 100 {
			brief, cancel := context.WithTimeout(t.Context(), 250*time.Millisecond)
			lookUp(brief, client.Broker(0))
			<-brief.Done()
			cancel()
		}
		if took, err := lookUp(t.Context(), client.Broker(0)); took > 9*time.Second || err != nil {
			t.Errorf("the next lookup took %v: %v", took, err)
		}
	})
}

func TestABrokerThatIsSlowToConnectIsNotGivenUpTwice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		seeds := brokers(t, 2)
		client := open(t, seeds, func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == seeds[0] && !backoff.Sleep(ctx, 4*time.Second) {
				return nil, ctx.Err()
			}
			return memnet.Dial(ctx, network, address)
		})
		for range 20 {
			client.Broker(0).RetriableRequest(t.Context(), kmsg.NewPtrMetadataRequest())
		}
		if _, err := kmsg.NewPtrFetchRequest().RequestWith(t.Context(), client.Broker(0)); err != nil { // fetches have a connection of their own
			t.Error(err)
		}
	})
}
