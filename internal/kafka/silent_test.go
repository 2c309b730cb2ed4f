package kafka_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestALookupThatKeepsMeetingASilentBrokerPausesBriefly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster, err := virtual.NewCluster(kfake.NumBrokers(2))
		if err != nil {
			t.Fatal(err)
		}
		defer cluster.Close()
		lag := &memnet.Lag{Address: cluster.ListenAddrs()[0]}
		lag.Set(memnet.Silent)
		// A new client tries its bootstrap addresses in turn.
		settings, err := kafka.NewSettings(append(slices.Repeat([]string{lag.Address}, 6), cluster.ListenAddrs()[1]), nil)
		if err != nil {
			t.Fatal(err)
		}
		client, err := settings.Open(virtual.ClientOptions(dial.Over(lag.Dial(memnet.Dial)), kgo.MetadataMaxAge(time.Hour), kgo.DisableClientMetrics())...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		for range 2 { // The client begins at a random address. Until it has metadata, it knows no others.
			began := time.Now()
			if _, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), client); err != nil || time.Since(began) > 4*time.Second {
				t.Fatalf("the lookup took %v: %v", time.Since(began), err)
			}
		}
		began := time.Now()
		_, err = client.SeedBrokers()[0].RetriableRequest(t.Context(), kmsg.NewPtrMetadataRequest())
		if !errors.Is(err, dial.ErrSilent) || time.Since(began) < 25*time.Second {
			t.Errorf("a request that only the silent broker can answer was given up after %v: %v", time.Since(began), err)
		}
	})
}
