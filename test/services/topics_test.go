// Package services checks the application's topics and requests against the limits of hosted Kafka services, which
// test/harness/services emulates.
package services

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/services"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func start(t *testing.T, p services.Profile, options ...kfake.Opt) (*kfake.Cluster, *kgo.Client) {
	t.Helper()
	c, err := services.Start(p, options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return c, cl
}

// application reads the topic "names".
func application() *module.Module {
	return &module.Module{
		Application: module.Application{ID: "app"},
		Ingresses:   []module.Ingress{{ID: protocol.TypeName{Namespace: "greeter", Name: "names"}, Topics: []module.IngressTopic{{Topic: "names"}}}},
	}
}

// settings of a topic as it was created.
func settings(c *kfake.Cluster, topic string) map[string]string {
	all := map[string]string{}
	if info := c.TopicInfo(topic); info != nil {
		for name, value := range info.Configs {
			all[name] = *value
		}
	}
	return all
}

// Each service refuses something that the application's topics are usually created with. What the guarantees need is
// kept, the rest is named, and the next start accepts the result.
func TestTopicsAreCreatedWithWhatTheClusterTakes(t *testing.T) {
	const kept, unlimited = "compact", "-1"
	for _, c := range []struct {
		service services.Profile
		ingress string // max.message.bytes of the ingress topic
		size    string // of the changelog
		named   []string
		absent  []string
		ms      string // segment.ms of the changelog
	}{
		{services.ConfluentCloud, "8388608", "8388608", []string{"max.message.bytes is 8388608 (POLICY_VIOLATION", "segment.ms is 14400000"}, nil, "14400000"},
		{services.MSKServerless, "8388608", "8388608", []string{"max.message.bytes is 8388608", "segment.ms is the cluster's default (INVALID_CONFIG", "delete.retention.ms"}, []string{"segment.ms", "segment.bytes", "min.cleanable.dirty.ratio", "delete.retention.ms"}, ""},
		{services.RedpandaServerless, "1048588", "1114124", []string{"segment.ms is the cluster's default (INVALID_CONFIG"}, []string{"segment.ms"}, ""},
		{services.Silent, "4000000", "", []string{"max.message.bytes", "POLICY_VIOLATION"}, []string{"segment.ms", "retention.bytes"}, ""},
		{services.WithoutDefaultReplication, "1048588", "1114124", nil, nil, "600000"},
	} {
		t.Run(c.service.Name, func(t *testing.T) {
			cluster, cl := start(t, c.service)
			if err := cluster.CreateTopic("names", 4, map[string]string{"max.message.bytes": c.ingress}); err != nil {
				t.Fatal(err)
			}
			p, err := topics.New(wait.Context(t), cl, application(), topics.Options{})
			if err != nil {
				t.Fatal(err)
			}
			if err := p.Create(wait.Context(t), cl); err != nil {
				t.Fatal(err)
			}
			changelog, mailbox := settings(cluster, "app-changelog"), settings(cluster, "app-mailbox")
			if changelog["cleanup.policy"] != kept || changelog["retention.ms"] != unlimited || mailbox["retention.ms"] != unlimited {
				t.Errorf("the guarantees need a compacted changelog and unlimited retention: changelog %v, mailbox %v", changelog, mailbox)
			}
			if changelog["max.message.bytes"] != c.size || changelog["segment.ms"] != c.ms {
				t.Errorf("the changelog has %v, want records of %s bytes and segments of %q ms", changelog, c.size, c.ms)
			}
			for _, name := range c.absent {
				if _, is := changelog[name]; is {
					t.Errorf("the changelog has %s, which the cluster refuses", name)
				}
			}
			warnings := strings.Join(p.Warnings, "\n")
			for _, want := range c.named {
				if !strings.Contains(warnings, "topic app-changelog: ") || !strings.Contains(warnings, want) {
					t.Errorf("warnings lack %q:\n%s", want, warnings)
				}
			}
			again, err := topics.New(wait.Context(t), cl, application(), topics.Options{})
			if err != nil || len(again.Missing()) > 0 {
				t.Fatalf("the next start: missing %v, %v", again.Missing(), err)
			}
		})
	}
}

func TestAReplicationFactorThatTheClusterWantsBeatsTheOneGiven(t *testing.T) {
	cluster, cl := start(t, services.ConfluentCloud, kfake.SeedTopics(2, "names"))
	p, err := topics.New(wait.Context(t), cl, application(), topics.Options{Replication: 1})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Create(wait.Context(t), cl); err != nil {
		t.Fatal(err)
	}
	if got := cluster.TopicInfo("app-changelog").NumReplicas; got != 3 || !strings.Contains(strings.Join(p.Warnings, "\n"), "replication factor is 3 (POLICY_VIOLATION") {
		t.Errorf("%d copies, warnings %q", got, p.Warnings)
	}
}

// A cluster that deletes by age, whatever it was asked for, would lose state: this is said by the start that creates the
// topics, and by every later one.
func TestACompactedTopicThatTheClusterDoesNotGiveIsRefusedByName(t *testing.T) {
	_, cl := start(t, services.EventHubsStandard, kfake.SeedTopics(2, "names"))
	p, err := topics.New(wait.Context(t), cl, application(), topics.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{p.Create(wait.Context(t), cl), func() error { _, err := topics.New(wait.Context(t), cl, application(), topics.Options{}); return err }()} {
		if err == nil || !strings.Contains(err.Error(), "topic app-changelog: cleanup.policy is delete, want compact") {
			t.Errorf("error %v, want one that names the changelog's policy", err)
		}
	}
}

// Messages between workers wait in their topic while the application stands still. A month is worth a warning where the
// cluster gives no more, and a mistake where it does.
func TestRetentionThatTheClusterCapsIsAWarning(t *testing.T) {
	cluster, cl := start(t, services.Capped, kfake.SeedTopics(2, "names"))
	p, err := topics.New(wait.Context(t), cl, application(), topics.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Create(wait.Context(t), cl); err != nil {
		t.Fatal(err)
	}
	if got := settings(cluster, "app-mailbox")["retention.ms"]; got != "2592000000" {
		t.Errorf("the mailbox keeps messages for %s ms, want the most that the cluster gives", got)
	}
	again, err := topics.New(wait.Context(t), cl, application(), topics.Options{})
	if err != nil || !strings.Contains(strings.Join(again.Warnings, "\n"), "topic app-mailbox: retention.ms is 2592000000, and the cluster refuses -1") {
		t.Errorf("the next start: %v, warnings %q", err, again.Warnings)
	}
	_, free := start(t, services.Profile{Name: "Kafka"}, kfake.SeedTopics(2, "names"))
	if p, err = topics.New(wait.Context(t), free, application(), topics.Options{}); err != nil {
		t.Fatal(err)
	}
	if err := p.Create(wait.Context(t), free); err != nil {
		t.Fatal(err)
	}
}

// A worker's user needs no right to change topics, so it may not be told whether the cluster takes more.
func TestAUserWhoMayNotChangeTopicsRunsWithRetentionThatIsCapped(t *testing.T) {
	p := services.Capped
	p.Without = []kmsg.Key{kmsg.IncrementalAlterConfigs}
	_, cl := start(t, p, kfake.SeedTopics(2, "names"))
	plan, err := topics.New(wait.Context(t), cl, application(), topics.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := plan.Create(wait.Context(t), cl); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(plan.Warnings, "\n"); !strings.Contains(got, "where the cluster accepts -1: kafka-configs.sh") {
		t.Errorf("warnings %q", got)
	}
}
