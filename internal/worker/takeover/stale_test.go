package takeover

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// The folder has more than the stale leader of the changelog, which stays the bootstrap address.
func TestAStandbyFollowsDespiteAStaleBroker(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "in"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(brokers.Close)
		l := labAt(t, brokers.ListenAddrs()...)
		standby := l.start(reader("a", module.StartEarliest))
		stale := virtual.NewStaleBroker(t, brokers, "app-changelog")
		stale.Depose()
		standby.mustTakeOver()
		owner, late := l.start(reader("a", module.StartEarliest)), row("late", "1")
		owner.mustTakeOver()
		owner.processed(0, late)

		stale.Everywhere.Store(true)
		time.Sleep(time.Second) // the client's cached metadata expires
		standby.env.Settings = standby.env.Settings.With(kgo.SeedBrokers(stale.Addr))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- standby.env.Standby([]int32{0}, func(int32, int64) {}).Run(ctx) }()
		time.Sleep(5 * time.Second)
		stale.Everywhere.Store(false)
		wait.Until(t, "the standby to have the row", func() bool { return len(ended) > 0 || standby.has(late) })
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the standby ended with %v", err)
		}
	})
}
