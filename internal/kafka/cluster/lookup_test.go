package cluster_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A client that is rarely used does not hear that its coordinator has moved.
func TestAClientLeavesAFormerCoordinatorThatIsSilent(t *testing.T) {
	reads := map[string]func(*testing.T, *cluster.Admin) error{
		"offsets": func(t *testing.T, a *cluster.Admin) error {
			_, err := a.FetchOffsets(t.Context(), "g")
			return err
		},
		"members": func(t *testing.T, a *cluster.Admin) error {
			_, err := a.DescribeGroups(t.Context(), "g")
			return err
		},
		"transactions": func(t *testing.T, a *cluster.Admin) error {
			_, err := a.DescribeTransactions(t.Context(), "g")
			return err
		},
	}
	for name, read := range reads {
		for connection, idle := range map[string]time.Duration{"open": 0, "closed": time.Minute} {
			virtual.Subtest(t, name+", connection "+connection, func(t *testing.T) {
				admin, moveAndMute := withMovingCoordinator(t, "g")
				want := read(t, admin) // The answer may be that the group is unknown.
				moveAndMute()
				time.Sleep(idle)
				began := time.Now()
				if err := read(t, admin); !errors.Is(err, want) || time.Since(began) >= cluster.Timeout {
					t.Errorf("the answer after %v is %v, want %v", time.Since(began), err, want)
				}
			})
		}
	}
}

func withMovingCoordinator(t *testing.T, key string) (admin *cluster.Admin, moveAndMute func()) {
	brokers, err := virtual.NewCluster(kfake.NumBrokers(3))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(brokers.Close)
	former := brokers.CoordinatorFor(key)
	lag := &memnet.Lag{Address: brokers.ListenAddrs()[former]}
	settings, err := kafka.NewSettings(brokers.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	client, err := settings.Open(virtual.ClientOptions(dial.Over(lag.Dial(memnet.Dial)))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return cluster.NewAdmin(client), func() {
		for brokers.CoordinatorFor(key) == former {
			brokers.RehashCoordinators()
		}
		lag.Set(memnet.Silent)
	}
}
