package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestAnInterceptedRequestTakesEffectWhenItIsSent(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	ctx, p := wait.Context(t), Start(t, cluster.ListenAddrs()[0])
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(p.Addr()), kgo.ClientID("slow"), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(admin.Close)
	taken := make(chan Request, 10)
	remove := p.Intercept(func(r Request) bool {
		if r.Key == kmsg.CreateTopics {
			taken <- r
		}
		return r.Key != kmsg.CreateTopics
	})
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "late"); err == nil || cluster.TopicInfo("late") != nil {
		t.Fatalf("the request has reached the broker: %v", err)
	}
	remove()
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "other"); err != nil {
		t.Errorf("without the interceptor: %v", err)
	}
	r := wait.Receive(t, "the request", taken)
	if err := r.Send(ctx); err != nil || r.ClientID != "slow" || cluster.TopicInfo("late") == nil {
		t.Errorf("the request of client %q has not created its topic: %v", r.ClientID, err)
	}
}
