package transfer_test

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/services"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// moveTo lets the application run on another cluster, whose brokers tell no topic ids.
func (f *flock) moveTo(service services.Profile, lacking ...kmsg.Key) {
	f.t.Helper()
	v := kversion.FromString("v3.9")
	v.SetMaxKeyVersion(kmsg.Metadata.Int16(), 8)
	v.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	v.SetMaxKeyVersion(kmsg.DeleteTopics.Int16(), 5)
	for _, key := range lacking {
		v.SetMaxKeyVersion(key.Int16(), -1)
	}
	c, err := services.Start(service, kfake.ListenFn(memnet.Listen), kfake.MaxVersions(v), kfake.SeedTopics(6, "in"), kfake.SeedTopics(3, "out"),
		kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "315360000000", "group.initial.rebalance.delay.ms": "0"}))
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(c.Close)
	f.addr = c.ListenAddrs()[0]
	if f.client, err = virtual.NewClient(kgo.SeedBrokers(f.addr)); err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(f.client.Close)
}

func TestAnApplicationIsRescaledWithoutTopicIDs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		service services.Profile
		lacking []kmsg.Key
	}{
		{service: services.Profile{Name: "all settings are taken"}},
		{service: services.ConfluentCloud}, // the new changelog would need more than the largest record there
		{service: services.Profile{Name: "open transactions are not told"}, lacking: services.WithoutTakeOver.Without},
	} {
		virtual.Subtest(t, c.service.Name, func(t *testing.T) {
			f := newFlock(t)
			f.moveTo(c.service, c.lacking...)
			everybody := func(string) bool { return true }
			visit := func() {
				f.together(func() {
					for _, id := range []string{"a", "b", "c", "d", "e", "f", "g"} {
						f.send(id, "send x")
					}
				})
			}
			stop := f.start(4)
			visit()
			f.await(everybody)
			stop()

			asleep, wake, ended := f.sleeper(4)
			<-asleep
			visit()
			if report, err := rescale.Run(t.Context(), f.config(3)); err != nil || report.State != rescale.StateComplete {
				t.Fatalf("%+v, %v", report, err)
			}
			close(wake)
			if err := <-ended; err == nil || !strings.Contains(err.Error(), "the application was rescaled since this worker started") {
				t.Fatalf("the worker that slept through the rescale ended with: %v", err)
			}

			stop = f.start(3)
			visit()
			f.await(everybody)
			stop()
			f.check()
			f.checkRescaleIsLogged()
			if _, err := rescale.DeleteOld(t.Context(), f.config(3)); err != nil {
				t.Fatal(err)
			}
			found, err := kadm.NewClient(f.client).ListTopics(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if names := slices.Sorted(maps.Keys(found)); !slices.Equal(names, []string{"app-changelog-g2", "app-dead-letter", "app-mailbox-g2", "in", "out"}) {
				t.Errorf("the topics are %v", names)
			}
			f.start(3)()
		})
	}
}

// sleeper is a worker that stands still, as after SIGSTOP, between its look at the topics and its joining the group.
func (f *flock) sleeper(n int) (asleep, wake chan struct{}, ended chan error) {
	f.t.Helper()
	asleep, wake, ended = make(chan struct{}), make(chan struct{}), make(chan error, 1)
	w := f.newWorker(n, f.t.TempDir(), "w2", slog.New(holdAt{slog.DiscardHandler, "worker starts", asleep, wake}))
	ctx := wait.Context(f.t)
	go func() { ended <- w.Run(ctx) }()
	return asleep, wake, ended
}
